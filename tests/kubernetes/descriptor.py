"""descriptor.py KUBELET: compares the driver's csi.proto with the compressed descriptor in the kubelet's program."""

import pathlib
import re
import sys
import zlib

import csi_pb2
from google.protobuf import descriptor_pb2


def embedded_descriptor(program):
    for found in re.finditer(b"\x1f\x8b\x08\0\0\0\0\0", program):
        try:
            text = zlib.decompressobj(31).decompress(program[found.start():found.start() + 100_000])
        except zlib.error:
            continue
        if b"\x12\x06csi.v1" in text[:200]:
            return text
    raise AssertionError("this kubelet has no compressed descriptor of csi.v1")


def message_facts(scope, messages):
    for message in messages:
        name = f"{scope}.{message.name}"
        yield from ((name, field.name, field.number, field.label, field.type, field.type_name) for field in message.field)
        yield from ((name, enum.name, value.name, value.number) for enum in message.enum_type for value in enum.value)
        yield from message_facts(name, message.nested_type)


def facts(serialized):
    file = descriptor_pb2.FileDescriptorProto.FromString(serialized)
    methods = {(service.name, one.name, one.input_type, one.output_type) for service in file.service for one in service.method}
    return methods | set(message_facts(file.package, file.message_type))


ours, theirs = facts(csi_pb2.DESCRIPTOR.serialized_pb), facts(embedded_descriptor(pathlib.Path(sys.argv[1]).read_bytes()))
assert ours and ours <= theirs, ours - theirs
print(f"{len(ours)} methods, fields and values are as in the kubelet")
