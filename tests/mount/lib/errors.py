"""For tests that expect a call to fail."""


def error_of(call, *arguments):
    """Returns the errno of the call, or 0."""
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return 0
