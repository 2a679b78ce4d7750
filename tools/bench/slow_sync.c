// slow_sync.py preloads this library into the servers. It defines DELAY_US, FLUSH_US and COUNTER, the path of a file of
// eight bytes in which all servers count their flushes.
//
// Each process has one disk, which runs one flush at a time. As in Linux's block layer, a flush serves all syncs that
// were waiting when it began; a sync that comes later needs the next one.
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static struct Disk {
  pthread_mutex_t mutex;
  pthread_cond_t flushed;
  uint64_t begun, finished;
} disk;
static uint64_t* all_flushes;

static void reset_disk(void) {
  disk = (struct Disk){PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, 0, 0};
}

__attribute__((constructor)) static void start(void) {
  if (!FLUSH_US) return;
  reset_disk();
  // A child would wait for ever for a flush that a thread of its parent runs.
  pthread_atfork(NULL, NULL, reset_disk);
  const int file = open(COUNTER, O_RDWR);
  all_flushes = mmap(NULL, sizeof *all_flushes, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (all_flushes == MAP_FAILED) abort();
  close(file);
}

static void flush(void) {
  // A thread that is cancelled in here would block the disk.
  int cancel_state;
  pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
  pthread_mutex_lock(&disk.mutex);
  const uint64_t needed = disk.begun + 1;
  while (disk.finished < needed) {
    if (disk.begun > disk.finished) {
      pthread_cond_wait(&disk.flushed, &disk.mutex);
      continue;
    }
    ++disk.begun;
    pthread_mutex_unlock(&disk.mutex);
    struct timespec rest = {FLUSH_US / 1000000, FLUSH_US % 1000000 * 1000L};
    while (clock_nanosleep(CLOCK_MONOTONIC, 0, &rest, &rest) == EINTR) continue;
    __atomic_add_fetch(all_flushes, 1, __ATOMIC_RELAXED);
    pthread_mutex_lock(&disk.mutex);
    ++disk.finished;
    pthread_cond_broadcast(&disk.flushed);
  }
  pthread_mutex_unlock(&disk.mutex);
  pthread_setcancelstate(cancel_state, NULL);
}

static int slow_sync(long call, int file) {
  if (DELAY_US && call != SYS_syncfs) usleep(DELAY_US);
  // The real call comes first, because a disk is flushed after the data was written to it.
  const int result = syscall(call, file);
  if (FLUSH_US && result == 0) flush();
  return result;
}

int fsync(int file) {
  return slow_sync(SYS_fsync, file);
}

int fdatasync(int file) {
  return slow_sync(SYS_fdatasync, file);
}

int syncfs(int file) {
  return slow_sync(SYS_syncfs, file);
}
