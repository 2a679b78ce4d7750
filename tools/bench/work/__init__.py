"""The functions that measure. Each gets a Stage, and times the rows that rows.py gives it, in that order."""

from work.blocks import blocks
from work.copies import copies
from work.databases import databases
from work.directory import directory
from work.existing import existing, shared
from work.files import files
from work.names import names, names_by_4
from work.overwrites import overwrites
from work.sharing import SHARING, follow
from work.streams import streams, streams_by_4
from work.trees import trees

WORKS = {work.__name__: work for work in (names, names_by_4, files, trees, existing, shared, directory, streams, streams_by_4,
                                          copies, blocks, databases, overwrites, follow)} | SHARING
