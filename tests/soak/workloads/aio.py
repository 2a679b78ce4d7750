"""Writes through the kernel's asynchronous I/O (io_submit), as databases and virtual machines do."""
import ctypes
import functools
import os
import struct
import threading

IO_SETUP, IO_GETEVENTS, IO_SUBMIT = (206, 208, 209) if os.uname().machine == "x86_64" else (0, 4, 2)
IOCB_CMD_PWRITE = 1
libc = ctypes.CDLL(None, use_errno=True)


def system_call(number, *arguments):
    while libc.syscall(*(ctypes.c_long(one) if isinstance(one, int) else one for one in (number, *arguments))) < 0:
        if not isinstance(error := OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno())), InterruptedError):
            raise error


@functools.cache
def context_of(_process, _thread):
    context = ctypes.c_long()
    system_call(IO_SETUP, 1, ctypes.byref(context))
    return context


def pwrite(descriptor, data, offset, address=None):
    """Waits for the result, as os.pwrite does. `address` replaces that of the data."""
    context = context_of(os.getpid(), threading.get_ident())
    address = address or ctypes.cast(data, ctypes.c_void_p).value
    iocb = ctypes.create_string_buffer(struct.pack("16xHhIQQq16x", IOCB_CMD_PWRITE, 0, descriptor, address, len(data), offset))
    system_call(IO_SUBMIT, context, 1, ctypes.byref(ctypes.c_void_p(ctypes.addressof(iocb))))
    event = ctypes.create_string_buffer(32)
    system_call(IO_GETEVENTS, context, 1, 1, event, None)
    if (result := struct.unpack("16xq8x", event)[0]) < 0:
        raise OSError(-result, os.strerror(-result))
    return result
