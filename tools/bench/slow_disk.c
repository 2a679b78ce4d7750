// classes.sh preloads this library into the nodes. Files below a directory whose name ends in "-hdd" lie on one slow disk
// for each process, which serves one sync at a time: SEEK_US, and the file's bytes at BYTES_PER_US.
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static pthread_mutex_t disk = PTHREAD_MUTEX_INITIALIZER;

static int sync_slowly(long call, int file) {
  char link[64], path[PATH_MAX] = {0};
  struct stat about;
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, "-hdd/") && fstat(file, &about) == 0) {
    pthread_mutex_lock(&disk);
    usleep(SEEK_US + about.st_size / BYTES_PER_US);
    pthread_mutex_unlock(&disk);
  }
  return syscall(call, file);
}

int fsync(int file) {
  return sync_slowly(SYS_fsync, file);
}

int fdatasync(int file) {
  return sync_slowly(SYS_fdatasync, file);
}
