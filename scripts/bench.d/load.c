// Sends requests to servers on the loopback interface for a fixed time, and checks every reply.
//
//     load SECONDS REQUESTS CLIENTS PIPELINE REPLY COMMAND [REPLY COMMAND]... < KEYS
//
// In:  lines of "PORT KEY". The clients are assigned round-robin to the ports, and use the keys of their port in turn.
//      Each COMMAND has spaces between its arguments, and @ for the key. Its reply must begin with REPLY.
// Out: one JSON object. A request is all commands on one key, each sent after the reply to the previous one.
//      The load ends when both SECONDS and REQUESTS are reached.
//
// redis-benchmark cannot run for a fixed time or send a sequence of commands, and it counts a missing key as a success.
// This program must never count a request that has an unexpected reply.

#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { PORTS_MAX = 8, COMMANDS_MAX = 4, PIPELINE_MAX = 64, KEY_BYTES = 32, COMMAND_BYTES = 512, TIMEOUT_MS = 30000 };

struct server {
    int port;
    // Each key is encoded as a bulk string.
    char (*keys)[KEY_BYTES];
    size_t count, next;
};

// An encoded command, split at its key.
struct command {
    char head[COMMAND_BYTES], tail[COMMAND_BYTES];
    const char *reply;
};

struct client {
    int socket, step, unanswered;
    struct server *server;
    size_t first_key, received;
    double began;
    char input[PIPELINE_MAX * COMMAND_BYTES];
};

static struct server servers[PORTS_MAX];
static struct command commands[COMMANDS_MAX];
static int server_count, command_count, pipeline;
// One latency for each batch, in milliseconds.
static double *latencies;
static size_t latency_count;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

// Returns `array` with space for one more item. The capacity doubles at each power of two.
static void *grow(void *array, size_t count, size_t size) {
    if ((count & (count - 1)) == 0 && !(array = realloc(array, (2 * count + 1) * size))) err(1, "realloc");
    return array;
}

static void read_keys(void) {
    int port;
    char key[21];
    while (scanf("%d %20s", &port, key) == 2) {
        int index = 0;
        while (index < server_count && servers[index].port != port) index++;
        if (index == PORTS_MAX) errx(64, "more than %d ports", PORTS_MAX);
        if (index == server_count) servers[server_count++].port = port;
        struct server *server = &servers[index];
        server->keys = grow(server->keys, server->count, KEY_BYTES);
        sprintf(server->keys[server->count++], "$%d\r\n%s\r\n", (int)strlen(key), key);
    }
    if (server_count == 0) errx(64, "no keys on standard input");
    // Short runs would otherwise all use the same few keys.
    srandom(getpid());
    for (int index = 0; index < server_count; index++) servers[index].next = random();
}

static void add_command(const char *reply, char *text) {
    int arguments = 1;
    for (char *letter = text; *letter; letter++) arguments += *letter == ' ';
    if (command_count == COMMANDS_MAX || strlen(text) + 8 * arguments + KEY_BYTES > COMMAND_BYTES)
        errx(64, "the commands are too many or too long");
    struct command *command = &commands[command_count++];
    command->reply = reply;
    char *end = command->head + sprintf(command->head, "*%d\r\n", arguments);
    for (char *argument = strtok(text, " "); argument; argument = strtok(NULL, " ")) {
        if (strcmp(argument, "@") == 0) end = command->tail;
        else end += sprintf(end, "$%zu\r\n%s\r\n", strlen(argument), argument);
    }
}

static void connect_client(struct client *client, struct server *server, int poller) {
    struct sockaddr_in address = {AF_INET, htons(server->port), {htonl(INADDR_LOOPBACK)}, {0}};
    struct epoll_event event = {EPOLLIN, {.ptr = client}};
    client->server = server;
    client->socket = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(client->socket, (struct sockaddr *)&address, sizeof address)
        || setsockopt(client->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int))
        || epoll_ctl(poller, EPOLL_CTL_ADD, client->socket, &event))
        err(1, "port %d", server->port);
}

// Sends the client's current command for each key of its batch.
static void send_step(struct client *client) {
    static char output[PIPELINE_MAX * COMMAND_BYTES];
    struct command *command = &commands[client->step];
    char *end = output;
    for (int index = 0; index < pipeline; index++) {
        const char *key = client->server->keys[(client->first_key + index) % client->server->count];
        end = stpcpy(stpcpy(stpcpy(end, command->head), key), command->tail);
    }
    client->unanswered = pipeline;
    if (send(client->socket, output, end - output, MSG_NOSIGNAL) != end - output) err(1, "send");
}

static void begin_batch(struct client *client, double time) {
    client->first_key = client->server->next;
    client->server->next += pipeline;
    client->step = 0;
    client->began = time;
    send_step(client);
}

// Consumes the complete replies, which are lines or bulk strings. Returns whether the step has all its replies.
static int receive(struct client *client) {
    ssize_t count = read(client->socket, client->input + client->received, sizeof client->input - client->received);
    if (count <= 0) errx(1, "port %d closed a connection", client->server->port);
    const char *expected = commands[client->step].reply;
    char *reply = client->input, *end = client->input + client->received + count, *newline;
    while ((newline = memchr(reply, '\n', end - reply))) {
        if (strncmp(reply, expected, strlen(expected)))
            errx(1, "port %d replied %.*s instead of %s", client->server->port, (int)(newline - reply - 1), reply, expected);
        long body = *reply == '$' ? atol(reply + 1) + 2 : 0;
        if (body >= end - newline) break;
        reply = newline + 1 + body;
        client->unanswered--;
    }
    client->received = end - reply;
    memmove(client->input, reply, client->received);
    return client->unanswered == 0;
}

static int compare(const void *left, const void *right) {
    double difference = *(const double *)left - *(const double *)right;
    return (difference > 0) - (difference < 0);
}

static void report(double seconds) {
    size_t requests = latency_count * pipeline;
    qsort(latencies, latency_count, sizeof *latencies, compare);
    printf("{\"requests\": %zu, \"rate\": %.1f, \"p50\": %.3f, \"p99\": %.3f, \"longest\": %.3f}\n", requests,
           requests / seconds, latencies[latency_count / 2], latencies[latency_count * 99 / 100],
           latencies[latency_count - 1]);
}

int main(int count, char **arguments) {
    if (count < 7 || count % 2 == 0) errx(64, "usage: load SECONDS REQUESTS CLIENTS PIPELINE REPLY COMMAND... < KEYS");
    long unsent = atol(arguments[2]);
    int active = atoi(arguments[3]), poller = epoll_create1(0);
    pipeline = atoi(arguments[4]);
    if (active < 1 || pipeline < 1 || pipeline > PIPELINE_MAX) errx(64, "needs a client, and a pipeline of 1 to %d", PIPELINE_MAX);
    for (int index = 5; index < count; index += 2) add_command(arguments[index], arguments[index + 1]);
    read_keys();
    struct client *clients = calloc(active, sizeof *clients);
    if (!clients) err(1, "calloc");
    for (int index = 0; index < active; index++) connect_client(&clients[index], &servers[index % server_count], poller);

    double start = now(), end = start + atof(arguments[1]);
    for (int index = 0; index < active; index++, unsent -= pipeline) begin_batch(&clients[index], now());
    while (active > 0) {
        struct epoll_event events[256];
        int ready = epoll_wait(poller, events, sizeof events / sizeof *events, TIMEOUT_MS);
        if (ready == 0) errx(1, "no reply for %d ms", TIMEOUT_MS);
        for (int index = 0; index < ready; index++) {
            struct client *client = events[index].data.ptr;
            if (!receive(client)) continue;
            if (++client->step < command_count) {
                send_step(client);
                continue;
            }
            double time = now();
            latencies = grow(latencies, latency_count, sizeof *latencies);
            latencies[latency_count++] = (time - client->began) * 1e3;
            if (time < end || unsent > 0) {
                unsent -= pipeline;
                begin_batch(client, time);
            } else {
                active--;
            }
        }
    }
    report(now() - start);
}
