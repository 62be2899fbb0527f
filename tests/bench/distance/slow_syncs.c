/* Runs a program whose syncs take longer, as on a disk behind a network: slow_syncs FILE PROGRAM ARGUMENT...

   FILE holds the added time in microseconds, and can be changed while the program runs. A preloaded library would miss
   etcd, because Go makes its own system calls. So the kernel reports each sync to a child of the program, which lets
   the call proceed after the delay. See seccomp_unotify(2). */
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { CONCURRENT_SYNCS = 4 };
static int delay_file, reports;

static void *delay_syncs(void *unused) {
    for (;;) {
        struct seccomp_notif call = {0};
        if (ioctl(reports, SECCOMP_IOCTL_NOTIF_RECV, &call)) continue; /* A signal has interrupted the sync. */

        char delay_us[32] = "";
        if (pread(delay_file, delay_us, sizeof delay_us - 1, 0) > 0 && atol(delay_us)) usleep(atol(delay_us));

        struct seccomp_notif_resp verdict = {.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
        ioctl(reports, SECCOMP_IOCTL_NOTIF_SEND, &verdict);
    }
    return unused;
}

int main(int argc, char **argv) {
    if (argc < 3) errx(2, "usage: slow_syncs FILE PROGRAM ARGUMENT...");
    delay_file = open(argv[1], O_RDONLY | O_CLOEXEC);
    if (delay_file < 0) err(1, "%s", argv[1]);

    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    reports = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
    if (reports < 0) err(1, "seccomp");

    /* The program keeps this process id, so that signals reach it. */
    pid_t program = getpid();
    pid_t child = fork();
    if (child < 0) err(1, "fork");
    if (child) {
        execvp(argv[2], argv + 2);
        err(1, "%s", argv[2]);
    }

    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != program) return 0;
    setpriority(PRIO_PROCESS, 0, -20); /* A real disk does not wait for a free core. */
    pthread_t thread;
    for (int count = 1; count < CONCURRENT_SYNCS; count++) pthread_create(&thread, NULL, delay_syncs, NULL);
    delay_syncs(NULL);
}
