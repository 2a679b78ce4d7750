apiVersion: v2
name: chordfs
description: CSI driver for ReadWriteMany volumes on a ChordFS ring
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.25.0-0"
