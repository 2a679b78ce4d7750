// damage.sh preloads this into a node. It fails calls on the files below $DAMAGE_DIRECTORY, as the file $DAMAGE_PLAN
// says.
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

// damage.py has the same numbers and the same layout.
enum Call { kOpen = 1, kRead, kWrite, kSync, kName };
static struct Plan {
  atomic_int call, error, skipped, failed, seen;
  char below[16];
}* plan;
static const char* directory;

__attribute__((constructor)) static void map_plan(void) {
  directory = getenv("DAMAGE_DIRECTORY");
  const int file = open(getenv("DAMAGE_PLAN"), O_RDWR);
  plan = mmap(NULL, sizeof *plan, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (plan == MAP_FAILED) abort();
  close(file);
}

static int path_fails(int call, const char* path) {
  if (!plan || plan->call != call || strstr(path, directory) != path) return 0;
  if (strncmp(path + strlen(directory), plan->below, strlen(plan->below)) != 0) return 0;
  const int number = plan->seen++ - plan->skipped;
  if (number < 0 || number >= plan->failed) return 0;
  errno = plan->error;
  return 1;
}

static int file_fails(int call, int file) {
  if (!plan || plan->call != call) return 0;
  char link[32], path[PATH_MAX] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  return readlink(link, path, sizeof path - 1) > 0 && path_fails(call, path);
}

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
#define WRAP(type, name, parameters, fails, ...) \
  type name parameters {                         \
    return fails ? -1 : NEXT(name)(__VA_ARGS__); \
  }
#define WRAP_OPEN(name)                                                  \
  int name(const char* path, int flags, ...) {                           \
    va_list rest;                                                        \
    va_start(rest, flags);                                               \
    const int mode = flags & O_CREAT ? va_arg(rest, int) : 0;            \
    va_end(rest);                                                        \
    return path_fails(kOpen, path) ? -1 : NEXT(name)(path, flags, mode); \
  }

WRAP_OPEN(open)
WRAP_OPEN(open64)
WRAP(ssize_t, read, (int file, void* to, size_t size), file_fails(kRead, file), file, to, size)
WRAP(ssize_t, pread, (int file, void* to, size_t size, off_t at), file_fails(kRead, file), file, to, size, at)
WRAP(ssize_t, pread64, (int file, void* to, size_t size, off_t at), file_fails(kRead, file), file, to, size, at)
WRAP(ssize_t, write, (int file, const void* from, size_t size), file_fails(kWrite, file), file, from, size)
WRAP(ssize_t, writev, (int file, const struct iovec* from, int count), file_fails(kWrite, file), file, from, count)
WRAP(ssize_t, pwrite, (int file, const void* from, size_t size, off_t at), file_fails(kWrite, file), file, from, size,
     at)
WRAP(int, fsync, (int file), file_fails(kSync, file), file)
WRAP(int, fdatasync, (int file), file_fails(kSync, file), file)
WRAP(int, rename, (const char* from, const char* to), path_fails(kName, to), from, to)
WRAP(int, unlink, (const char* path), path_fails(kName, path), path)

DIR* opendir(const char* path) {
  return path_fails(kOpen, path) ? NULL : NEXT(opendir)(path);
}
