// The C interface of Lockstep: clients of replicated actors, locks, barriers, elections, collective operations and pipelines.
//
// Operations
//
//   Nearly every function begins an operation, returns its handle at once, and never fails by itself. `lockstep_wait` returns the
//   operation's result or error. `lockstep_free` must be called once for every handle.
//
//   An operation that opens something, such as `lockstep_client`, also stands for the thing that it has opened. When it has succeeded,
//   pass its handle to other functions.
//
//       const char *settings[] = {"LOCKSTEP_CLUSTER=shop", NULL};
//       lockstep_handle client = lockstep_client(settings, 30);
//       lockstep_result result;
//       lockstep_wait(client, LOCKSTEP_FOREVER, &result);
//       if (result.error_code) fprintf(stderr, "%s\n", result.error_message);
//       lockstep_free(client);
//
// Rules for all functions
//
//   Any thread may call any function. Arguments are copied before the function returns; only the elements of a `lockstep_array` are
//   not. Texts are UTF-8 and end with a zero byte. Times are in seconds. A handle of the wrong kind, or one that has been freed, gives
//   an operation that fails with the code "invalid".
//
//   The library's threads do not survive `fork`. In the child of a process that has used the library, every operation fails with the
//   code "forked", and `lockstep_free` does nothing.
//
// Values
//
//   The arguments and results of actors are in Lockstep's encoding, which docs/internals/encoding.md specifies. `lockstep schema`
//   prints the methods and types of the running actors.

#ifndef LOCKSTEP_H
#define LOCKSTEP_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

// MARK: - Operations

/// An operation, and the thing that it has opened. A handle is never 0, and is never used twice.
typedef uint64_t lockstep_handle;

/// The timeout of a wait without a limit. Any negative number has this meaning.
#define LOCKSTEP_FOREVER (-1.0)
/// The timeout of a call that has the limit of its client or member, which is LOCKSTEP_CALL_TIMEOUT.
#define LOCKSTEP_USUAL (-1.0)

/// Some bytes. `data` may be NULL if `size` is 0.
typedef struct {
    const void *data;
    size_t size;
} lockstep_bytes;

/// The position of one published change.
typedef struct {
    uint64_t version;
    /// INT64_MAX means the end of the version, after all of its changes.
    uint64_t index;
    /// The history in which the version counts; 0 for the group's present history.
    uint64_t history;
} lockstep_cursor;

/// The end of an operation. Its pointers are valid until the operation is freed. Each function says which fields it sets.
typedef struct {
    /// NULL after a success. Otherwise the kind of the error: "cancelled", "invalid", "forked", or a code of docs/operating/errors.md.
    const char *error_code;
    /// The cause of the error, and what to do about it.
    const char *error_message;
    /// For the code "methodThrew", the mangled name of the error's Swift type, and `value` has the encoded error. NULL if the error
    /// cannot be encoded.
    const char *error_type;
    /// An encoded value. For the code "outcomeUnknown" it is the identity of the call, if there is one: see `lockstep_outcome`.
    lockstep_bytes value;
    /// Bytes that are not encoded, such as the elements of an array. They are aligned for any element, and may be changed.
    lockstep_bytes payload;
    /// A number, such as a fencing token.
    uint64_t number;
    /// The position of a change: see `lockstep_next`.
    lockstep_cursor cursor;
} lockstep_result;

/// Waits for the end of an operation. Returns 1 and sets `result` if it has ended, or 0 if the timeout has passed first.
int lockstep_wait(lockstep_handle operation, double timeout, lockstep_result *result);

/// Asks an operation to end early, usually with the code "cancelled". An update that has been sent ends with "outcomeUnknown".
void lockstep_cancel(lockstep_handle operation);

/// Closes the thing that an operation has opened, and ends when the cluster knows that.
lockstep_handle lockstep_close(lockstep_handle opened);

/// Forgets a handle. A running operation is cancelled, and the thing that it has opened is closed in the background. When the function
/// returns, the library no longer uses the elements of the operation's array.
void lockstep_free(lockstep_handle handle);

/// Opens a completion queue, through which an event loop learns of the ends of operations. The operation has ended when the function
/// returns. Its `number` is a file descriptor that is readable when `lockstep_take` has work. Do not read or close that descriptor.
lockstep_handle lockstep_queue(void);

/// Puts an operation into a queue when it has ended. The operation may need calls of `lockstep_take` to get there.
void lockstep_notify(lockstep_handle operation, lockstep_handle queue);

/// Removes an operation that has ended from a queue. Returns 0 if there is none; call the function until then.
lockstep_handle lockstep_take(lockstep_handle queue);

// MARK: - Clients and members

/// Connects to a cluster as a client.
///
/// `settings` has texts such as "LOCKSTEP_CLUSTER=shop", and ends with NULL. They override the environment; see
/// docs/operating/settings.md. The cluster ends the sessions of a client that is silent for `session_timeout`, which frees its locks.
lockstep_handle lockstep_client(const char *const *settings, double session_timeout);

/// Joins or founds a cluster as a member, which hosts the groups for coordination, objects, collectives and pipelines. So a job needs no server.
///
/// The settings must have LOCKSTEP_CLUSTER, LOCKSTEP_NAME and LOCKSTEP_EXPECTING. `number` is that of the member's first view: 1 if
/// the member has founded the cluster. LOCKSTEP_FAILURE_TIMEOUT is 2 seconds by default, because computations often fill all cores.
lockstep_handle lockstep_member(const char *const *settings);

// MARK: - Actors

/// Opens a client's session with a group, or with the shards of an actor if `is_sharded` is not 0.
///
/// `schema` has the bytes that `lockstep schema` prints as "encoded". The operation fails with "schemaMismatch" if the running actor
/// does not fit them.
lockstep_handle lockstep_open(lockstep_handle client, const char *name, lockstep_bytes schema, int is_sharded);

/// Opens one shard of a sharded actor as a group, for its changes.
lockstep_handle lockstep_open_shard(lockstep_handle shards, size_t index);

/// The updates that a query may miss.
typedef enum {
    /// The query sees every update that was answered before it began.
    LOCKSTEP_LINEARIZABLE,
    /// The same without a round among the members, as long as their clocks run at nearly the same rate.
    LOCKSTEP_LEASED,
    /// The query sees the updates that one member has run so far.
    LOCKSTEP_LOCAL,
} lockstep_consistency;

/// The call of an update or a query.
typedef struct {
    /// The method's number in the schema.
    uint32_t method;
    /// A `lockstep_consistency`, for a query.
    int consistency;
    /// The time limit of the call, or LOCKSTEP_USUAL.
    double timeout;
    /// The encoded arguments, one after the other.
    lockstep_bytes arguments;
    /// For a keyed method of a sharded actor, an encoded array with the bytes of each key: the UTF-8 of a string, the decimal digits
    /// of an integer, the lowercase text of a UUID, or the encoding of any other key.
    lockstep_bytes keys;
} lockstep_call;

/// Calls a method. `value` is its encoded result, and is empty if it has none. An update runs exactly once, also through a failover.
///
/// A method of a sharded actor that has no keys runs in every shard. `value` is then an encoded array of the results.
lockstep_handle lockstep_invoke(lockstep_handle group, const lockstep_call *call);

/// Asks a group whether an update has run, after the code "outcomeUnknown". `call` is the `value` of that error.
///
/// `value` is the encoded text "executed", "pending", "notExecuted" or "unknown".
lockstep_handle lockstep_outcome(lockstep_handle group, lockstep_bytes call, double timeout);

/// Opens a watch of the changes that a group publishes: after a cursor, or from now on if `after` is NULL.
lockstep_handle lockstep_watch(lockstep_handle group, const lockstep_cursor *after);

/// Waits for the next change of a watch, of which there may be one such operation at a time. `cursor` is its position, and
/// `value` is the encoded change. If `value` is empty, some changes up to that cursor are missing. The change counts as read when
/// `lockstep_wait` has returned it, so an operation that is freed earlier loses no change.
lockstep_handle lockstep_next(lockstep_handle watch, double timeout);

// MARK: - Coordination
//
// `process` is a client or a member. All members of the cluster must host coordination, as those of `lockstep_member` and of
// `lockstep store` do.

/// Waits for a lock, and opens a hold on it. `number` is the fencing token, which is greater than that of every earlier holder.
/// A timeout of 0 takes the lock only if it is free.
///
/// `lockstep_close` releases the hold. It fails with the code "lost" if another process may have had the lock meanwhile.
lockstep_handle lockstep_lock(lockstep_handle process, const char *name, double timeout);

/// Waits to be elected, and opens a hold on the office. `number` is the term. See `lockstep_lock`.
lockstep_handle lockstep_campaign(lockstep_handle process, const char *office, const char *candidate, double timeout);

/// Returns 1 if this process still has a hold, and 0 if the hold is released, or if another process may have it by now.
int lockstep_is_held(lockstep_handle hold);

/// Ends when a hold ends: with the code "lost" soon after it is lost, or without an error when it is released.
lockstep_handle lockstep_until_ended(lockstep_handle hold);

/// Asks for the leader of an office. `value` is its encoded name, or nil; `number` is its term.
lockstep_handle lockstep_leader(lockstep_handle process, const char *office);

/// Opens a watch of the leaders of an office. Each `lockstep_next` has the fields of `lockstep_leader`, first for the present leader.
lockstep_handle lockstep_watch_leaders(lockstep_handle process, const char *office);

/// Waits until `parties` operations have arrived at a barrier. `number` is the barrier's generation. If a party that waits is
/// cancelled or dies, the operations of the others fail with the code "broken".
lockstep_handle lockstep_barrier(lockstep_handle process, const char *name, size_t parties, double timeout);

// MARK: - Replicated objects
//
// An object is a state of at most 1 MiB under a key. A caller computes the next state from the version that it knows, and commits it.
// docs/internals/objects.md has the rules. The members of `lockstep_member` and of `lockstep store` host the objects.

/// The kinds of requests for an object.
typedef enum {
    /// Asks whether the object has `version`. The answer is LOCKSTEP_CURRENT or LOCKSTEP_STALE.
    LOCKSTEP_READ,
    /// Stores the state, if the object has `version` and no other ticket is ahead in its queue. An empty state deletes the object. The
    /// new version is `ticket`, or 0 after a deletion. After LOCKSTEP_STALE or LOCKSTEP_QUEUED, the ticket is in the queue.
    LOCKSTEP_COMMIT,
    /// Waits until no other ticket is ahead of `ticket`. The answer is LOCKSTEP_STALE.
    LOCKSTEP_AWAIT_TURN,
    /// Takes `ticket` out of the queue, also if the operation is freed before its end.
    LOCKSTEP_LEAVE_QUEUE,
} lockstep_request;

/// The kinds of answers.
typedef enum {
    /// The request has succeeded, and the caller knows the present state.
    LOCKSTEP_CURRENT,
    /// The answer has the present version and state.
    LOCKSTEP_STALE,
    /// Other tickets are ahead in the queue.
    LOCKSTEP_QUEUED,
    /// The answer has the code of an error in place of a key, and its message in place of a state.
    LOCKSTEP_FAILED,
} lockstep_verdict;

/// The beginning of a request or an answer. The UTF-8 of the key and the state follow, without any padding.
typedef struct {
    /// 0 for an object that does not exist, whose state is empty.
    uint64_t version;
    /// A random number other than 0, which the caller keeps until it has committed or left the queue.
    uint64_t ticket;
    /// A `lockstep_request`, or a `lockstep_verdict`.
    uint32_t kind;
    /// The time for which the ticket may be first in the queue, at most 60,000.
    uint32_t turn_milliseconds;
    uint32_t key_size;
    uint32_t state_size;
} lockstep_frame;

/// Makes requests for different objects, each with the usual time limit. `value` has an answer for each request, in their order.
lockstep_handle lockstep_objects(lockstep_handle process, lockstep_bytes frames);

// MARK: - Collectives
//
// The participants of a team make the same operations in the same order, one at a time. A participant whose operation is cancelled
// leaves the team. The `value` of every operation, also of one that fails while the participant stays in the team, is an
// encoded map with these keys:
//
//   "contributors"   the names of the participants whose inputs the result has, in their order
//   "participants"   the names of the participants of the next operation
//   "rank"           this participant's position among those
//   "sizes"          the sizes of the parts of `payload`, in elements

/// The options of a participant. All participants must have the same `minimum_size` and `fails_on_loss`.
typedef struct {
    /// The participant's name, by which the first participants are ordered; NULL for the name of the process.
    const char *name;
    /// The number of participants that form the team.
    size_t size;
    /// The least number of contributors, at least 1. With fewer, an operation fails with the code "participantLost".
    size_t minimum_size;
    /// 0 if an operation returns the survivors' result when a participant is lost. Otherwise it fails with "participantLost".
    int fails_on_loss;
    /// The longest wait for the other participants. Those that are later are removed from the team.
    double timeout;
} lockstep_team_options;

/// Joins a team. `number` is 1 for a newcomer, whose first operation must be `lockstep_transfer_state`. A newcomer waits here until
/// the other participants call `lockstep_admit`.
lockstep_handle lockstep_team(lockstep_handle process, const char *name, const lockstep_team_options *options);

/// Counts the participants of a team, and those that wait to form or to join it. `value` is an encoded array of these two numbers.
lockstep_handle lockstep_census(lockstep_handle process, const char *team);

/// The types of elements.
typedef enum {
    LOCKSTEP_INT8,
    LOCKSTEP_INT16,
    LOCKSTEP_INT32,
    LOCKSTEP_INT64,
    LOCKSTEP_UINT8,
    LOCKSTEP_UINT16,
    LOCKSTEP_UINT32,
    LOCKSTEP_UINT64,
    LOCKSTEP_FLOAT16,
    LOCKSTEP_BFLOAT16,
    LOCKSTEP_FLOAT32,
    LOCKSTEP_FLOAT64,
} lockstep_element;

/// The ways to combine elements. They are combined in the order of the participants, so all participants get the same bits.
typedef enum {
    LOCKSTEP_SUM,
    /// The sum divided by the number of contributors.
    LOCKSTEP_AVERAGE,
    LOCKSTEP_PRODUCT,
    LOCKSTEP_MINIMUM,
    LOCKSTEP_MAXIMUM,
} lockstep_reduction;

/// Elements without gaps, in row-major order. The elements are not copied: leave them alone until the operation has ended or is freed.
typedef struct {
    void *elements;
    /// A `lockstep_element`.
    int type;
    /// The number of dimensions, at most 64.
    size_t dimensions;
    /// The length of each dimension. The participants must agree on all lengths but the first, or get the code "mismatch".
    const size_t *shape;
} lockstep_array;

/// Replaces the elements by their combination over all participants. They stay unchanged after an error.
lockstep_handle lockstep_all_reduce(lockstep_handle team, const lockstep_array *array, int reduction);

/// Combines the elements of all participants. `payload` is this participant's chunk of the result, and `number` is the position of
/// the chunk's first element.
lockstep_handle lockstep_reduce_scatter(lockstep_handle team, const lockstep_array *array, int reduction);

/// Replaces the elements by those of the participant at the position `root`.
lockstep_handle lockstep_broadcast(lockstep_handle team, const lockstep_array *array, size_t root);

/// Gathers the elements of all contributors in `payload`. The first dimensions of their arrays may differ.
lockstep_handle lockstep_all_gather(lockstep_handle team, const lockstep_array *array);

/// Cuts the array into `parts` parts, one for each participant, of which part i has `sizes[i]` elements. `payload` has the parts
/// that the contributors have for this participant.
lockstep_handle lockstep_all_to_all(lockstep_handle team, const lockstep_array *array, const size_t *sizes, size_t parts);

/// Waits until all participants have called this function, or are gone.
lockstep_handle lockstep_team_barrier(lockstep_handle team);

/// Admits the newcomers that wait. `number` is 1 if there were any, and then the next operation must be `lockstep_transfer_state`.
lockstep_handle lockstep_admit(lockstep_handle team);

/// Gives the `state` of one former participant to the newcomers, which get it as `payload`. The `state` of a newcomer is ignored.
lockstep_handle lockstep_transfer_state(lockstep_handle team, lockstep_bytes state);

// MARK: - Pipelines
//
// docs/pipelines/README.md explains pipelines. Their values are bytes in an encoding of your choice. The functions for requests and
// batches begin no operation, and wake no other thread. One thread at a time may use a caller or a worker.

/// A stage. `StageOptions` in Swift explains the options, and has their defaults and bounds.
typedef struct {
    const char *name;
    /// The numbers of the values that the stage takes. The arguments of a request come first, and then the result of each stage.
    const size_t *inputs;
    size_t input_count;
    size_t batch, workers_min, workers_max, standby, attempts, concurrency;
    double target_wait, shrink_after, timeout;
} lockstep_stage;

/// A pipeline. Each stage comes after those whose results it takes, and the result of the last stage is the answer.
typedef struct {
    const char *name;
    /// The identity of the stages' code, in 1 to 64 bytes. A request runs only on the workers of one version.
    const char *version;
    /// Any name for the format of the values. All workers and callers of a pipeline must have the same.
    const char *encoding;
    size_t argument_count;
    const lockstep_stage *stages;
    size_t stage_count;
    /// Any description of the parameters, which may be empty.
    const char *signature;
    /// The nanoseconds since 1970 at which the version was started. The latest version that is ready gets the requests.
    int64_t release_time;
} lockstep_graph;

/// The pipeline that a caller wants.
typedef struct {
    const char *pipeline;
    const char *encoding;
    /// The requests go only to versions whose `signature` begins with this text.
    const char *signature;
    /// Not 0 if the last stage is to give its results a form that needs none of its own code.
    int wants_plain_results;
} lockstep_demand;

/// The meanings of a `lockstep_piece`.
typedef enum {
    /// The first bytes of a value.
    LOCKSTEP_VALUE,
    /// Further bytes of the value before.
    LOCKSTEP_MORE,
    /// In place of a result, the UTF-8 text of an error. Only that request fails.
    LOCKSTEP_FAILURE,
    /// The same for an error of the input, which has the code "badInput".
    LOCKSTEP_BAD_INPUT,
} lockstep_piece_kind;

/// A piece of a value that is sent. A value has at most 1 GiB.
typedef struct {
    const void *data;
    size_t size;
    /// A `lockstep_piece_kind`.
    int kind;
} lockstep_piece;

/// The meanings of a `lockstep_item`.
typedef enum {
    /// An answer for a caller, or an input for a worker.
    LOCKSTEP_WHOLE,
    /// For a caller, a value of a stream. The answer is still to come.
    LOCKSTEP_YIELDED,
    /// For the last stage, an input whose caller has set `wants_plain_results`.
    LOCKSTEP_FOR_PLAIN_RESULT,
    /// For a worker, the notice that a caller has consumed a further value of its stream.
    LOCKSTEP_CONSUMED,
    /// For a worker, the notice that no caller waits for a request. Its batch must still be finished.
    LOCKSTEP_WITHDRAWN,
} lockstep_item_kind;

/// A value or a notice for a caller or a worker.
typedef struct {
    /// The caller's number for the request, or the worker's ticket for it.
    uint64_t request;
    /// NULL for a value. Otherwise a code of `PipelineError`, and `data` has the message.
    const char *error_code;
    const void *data;
    size_t size;
    /// 0 if `data` is valid until the next `lockstep_collect`. Otherwise `data` is shared memory that begins at a page, and is valid
    /// until this handle is freed. A change of that memory stays in this process.
    lockstep_handle memory;
    /// A `lockstep_item_kind`.
    int kind;
} lockstep_item;

/// The outcome of `lockstep_collect`. Its pointers are valid until the next such call for the same caller or worker.
typedef struct {
    const lockstep_item *items;
    size_t count;
    /// Not NULL if the caller or the worker has ended for good. No request gets an answer after that.
    const char *error_code;
    const char *error_message;
} lockstep_items;

/// Opens a caller of a pipeline. The operation has ended when the function returns. Its `number` is a file descriptor that is readable
/// when `lockstep_collect` has work. Do not read or close that descriptor.
lockstep_handle lockstep_caller(lockstep_handle client, const lockstep_demand *demand);

/// Sends a request with one value for each argument. `request` is any number that the caller has not used. The request gets exactly
/// one answer, at the latest shortly after `timeout`, which may be LOCKSTEP_USUAL.
void lockstep_submit(lockstep_handle caller, uint64_t request, const lockstep_piece *pieces, size_t count, double timeout);

/// Withdraws a request. No further stage begins for it, and it gets no answer unless that has already arrived.
void lockstep_withdraw(lockstep_handle caller, uint64_t request);

/// Confirms one value of a stream, so that its worker goes on. Each value and each confirmation renews the timeout of the request.
void lockstep_consume(lockstep_handle caller, uint64_t request);

/// Opens a worker for one stage. `launcher` is 0, or the `id` of the launcher that has started this process. `host` is NULL, or a name
/// at which workers of other hosts reach this process, to fetch its large results. Its `number` is a descriptor, as for a caller.
lockstep_handle lockstep_worker(lockstep_handle client, const lockstep_graph *graph, size_t stage, uint64_t launcher, const char *host);

/// Waits for the next answers of a caller, or for one batch or some notices of a worker, and sets `items`. Their count is 0 if the timeout has
/// passed first. A batch has the inputs of each request in turn, and must get `lockstep_reply` or `lockstep_fail`.
void lockstep_collect(lockstep_handle caller_or_worker, double timeout, lockstep_items *items);

/// Finishes the batch that has a ticket, with one value or failure for each request.
void lockstep_reply(lockstep_handle worker, uint64_t ticket, const lockstep_piece *pieces, size_t count);

/// Finishes a batch with an error. The halves of the batch run again, until the request that has caused the error is alone.
void lockstep_fail(lockstep_handle worker, uint64_t ticket, const char *reason);

/// Sends values of a request's stream from the last stage. The stream fails if 1024 values wait for LOCKSTEP_CONSUMED. With `is_last`,
/// the last value is the answer, and the request's value in `lockstep_reply` is ignored.
void lockstep_yield(lockstep_handle worker, uint64_t ticket, const lockstep_piece *pieces, size_t count, int is_last);

/// Asks for a further batch while others run, up to the stage's `concurrency`.
void lockstep_ask(lockstep_handle worker);

/// Tells the dispatcher to send no further batch.
void lockstep_drain(lockstep_handle worker);

/// Opens a launcher, which is a process that starts and kills the workers of some stages. `id` is a random number other than 0.
lockstep_handle lockstep_launcher(lockstep_handle client, const lockstep_graph *graph, const size_t *stages, size_t count, uint64_t id);

/// Waits for the next orders for a launcher. `value` is an encoded map, whose "isReady" is true if this version can take requests.
/// Its "stages" are an array of maps, with the keys "stage", "count" for the least number
/// of that stage's workers, "connected" for the process IDs of the workers that the dispatcher hears from, and "dismissed" for the IDs
/// of the processes to kill. Also kill a worker that was connected, and then stays away. Cancelling the operation closes the launcher.
lockstep_handle lockstep_orders(lockstep_handle launcher);

#ifdef __cplusplus
}
#endif

#endif
