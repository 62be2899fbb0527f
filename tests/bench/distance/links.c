/* Relays Ethernet frames between TAP devices, and delays, limits and drops them on the way. See links.py.

   The arguments are the open file descriptors of the devices. Standard input takes these lines, one at a time:

       host NUMBER DEVICE SITE                                    NUMBER is the last byte of the host's address
       link FROM TO DELAY_S JITTER_S LOSS BYTES_PER_S QUEUE_S     one direction between two sites; rate 0 is unlimited
       sent FROM TO

   Each line is answered with a number: the bytes that the link has carried for `sent`, and otherwise 0.
   The program ends with its standard input. */
#define _GNU_SOURCE
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

enum { MAX_SITES = 36, MAX_FRAME = 1600, MAX_BYTES_IN_FLIGHT = 64 << 20, FRAMES_PER_PASS = 64 };
enum { TYPE_AT = 12, SOURCE_AT = 29, DESTINATION_AT = 33, TYPE_IPV4 = 0x0800, TYPE_ARP = 0x0806 };

struct frame {
    struct frame *next;
    double due;
    int size;
    unsigned char data[];
};

static struct link {
    double delay_s, jitter_s, loss, bytes_per_s, queue_s;
    double busy_until; /* when the frames that wait for the rate limit will have left */
    long bytes_sent, bytes_in_flight;
    struct frame *head, *tail;
} links[MAX_SITES][MAX_SITES];

static struct { int device, site; } hosts[256];
static struct pollfd inputs[MAX_SITES + 1]; /* one device for each site, and then standard input */
static int sites;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void enqueue(struct link *link, const unsigned char *data, int size) {
    double time = now();
    if (link->busy_until < time || !link->bytes_per_s) link->busy_until = time;

    int is_full = link->busy_until - time > link->queue_s || link->bytes_in_flight > MAX_BYTES_IN_FLIGHT;
    if (is_full || drand48() < link->loss) return;

    if (link->bytes_per_s) link->busy_until += size / link->bytes_per_s;
    link->bytes_sent += size;
    link->bytes_in_flight += size;

    struct frame *frame = malloc(sizeof *frame + size);
    if (!frame) abort();
    frame->next = NULL;
    frame->due = link->busy_until + link->delay_s + link->jitter_s * (2 * drand48() - 1);
    frame->size = size;
    memcpy(frame->data, data, size);
    if (link->head) link->tail->next = frame;
    else link->head = frame;
    link->tail = frame;
}

static void receive(int device) {
    unsigned char data[MAX_FRAME];
    for (int count = 0; count < FRAMES_PER_PASS; count++) {
        int size = read(inputs[device].fd, data, sizeof data);
        if (size <= DESTINATION_AT) return;

        int type = data[TYPE_AT] << 8 | data[TYPE_AT + 1];
        if (type == TYPE_ARP) {
            /* ARP does not cross a real long link. If it were dropped here, a cut would not be silent: senders would
               get "No route to host". */
            for (int other = 0; other < sites; other++)
                if (other != device) (void)!write(inputs[other].fd, data, size);
        } else if (type == TYPE_IPV4 && hosts[data[DESTINATION_AT]].device != device) {
            enqueue(&links[hosts[data[SOURCE_AT]].site][hosts[data[DESTINATION_AT]].site], data, size);
        }
    }
}

/* Only the first frame of a link can leave, so neither jitter nor a shortened delay reorders frames. */
static void deliver(struct link *link) {
    while (link->head && link->head->due <= now()) {
        struct frame *frame = link->head;
        (void)!write(inputs[hosts[frame->data[DESTINATION_AT]].device].fd, frame->data, frame->size);
        link->bytes_in_flight -= frame->size;
        link->head = frame->next;
        free(frame);
    }
}

static long obey(const char *line) {
    int number, device, site, from, to, used;
    if (sscanf(line, "host %d %d %d", &number, &device, &site) == 3) {
        hosts[number].device = device;
        hosts[number].site = site;
        return 0;
    }
    if (sscanf(line, "link %d %d%n", &from, &to, &used) == 2) {
        struct link *link = &links[from][to];
        if (sscanf(line + used, "%lf %lf %lf %lf %lf", &link->delay_s, &link->jitter_s, &link->loss,
                   &link->bytes_per_s, &link->queue_s) == 5)
            return 0;
    }
    if (sscanf(line, "sent %d %d", &from, &to) == 2) return links[from][to].bytes_sent;
    fprintf(stderr, "links: unknown command: %s", line);
    exit(2);
}

int main(int argc, char **argv) {
    sites = argc - 1;
    if (sites > MAX_SITES) return 2;
    for (int device = 0; device < sites; device++) inputs[device] = (struct pollfd){atoi(argv[device + 1]), POLLIN, 0};
    inputs[sites] = (struct pollfd){STDIN_FILENO, POLLIN, 0};
    srand48(getpid());

    /* A real link does not slow down when the servers are busy. The relay also works if these calls fail. */
    setpriority(PRIO_PROCESS, 0, -20);
    prctl(PR_SET_TIMERSLACK, 1);

    for (;;) {
        double next_due = now() + 0.5;
        for (int from = 0; from < sites; from++)
            for (int to = 0; to < sites; to++) {
                struct link *link = &links[from][to];
                deliver(link);
                if (link->head && link->head->due < next_due) next_due = link->head->due;
            }

        double wait_s = next_due - now();
        if (ppoll(inputs, sites + 1, &(struct timespec){0, wait_s > 0 ? wait_s * 1e9 : 0}, NULL) <= 0) continue;

        for (int device = 0; device < sites; device++)
            if (inputs[device].revents) receive(device);
        if (inputs[sites].revents) {
            char line[256];
            if (!fgets(line, sizeof line, stdin)) return 0;
            dprintf(STDOUT_FILENO, "%ld\n", obey(line));
        }
    }
}
