apiVersion: v2
name: chordfs
description: ReadWriteMany volumes on a ChordFS ring, which runs on the cluster's workers or outside
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.25.0-0"
