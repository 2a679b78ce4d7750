"""The functions that measure. Each gets a Stage, and times the rows that rows.py gives it, in that order."""

from work.blocks import blocks
from work.copies import copies
from work.databases import databases
from work.directory import directory
from work.existing import existing, shared
from work.files import files
from work.homes import homes, homes_by_16
from work.image import image
from work.names import names, names_by_4
from work.overwrites import overwrites
from work.sharing import SHARING, follow
from work.small_writes import small_writes
from work.streams import streams, streams_by_4
from work.training import training
from work.trees import trees

WORKS = {work.__name__: work for work in (names, names_by_4, homes, homes_by_16, small_writes, files, trees, existing, shared,
                                          directory, streams, streams_by_4, copies, blocks, image, training, databases,
                                          overwrites, follow)} | SHARING
