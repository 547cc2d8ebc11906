// Three processes found a cluster, add their numbers, and take turns at a lock.
#include <inttypes.h>
#include <lockstep.h>
#include <stdio.h>
#include <stdlib.h>

/// Waits for an operation, and ends the program if it fails.
static lockstep_result await(lockstep_handle operation) {
    lockstep_result result;
    lockstep_wait(operation, LOCKSTEP_FOREVER, &result);
    if (result.error_code) {
        fprintf(stderr, "%s: %s\n", result.error_code, result.error_message);
        exit(1);
    }
    return result;
}

/// Waits for an operation that opens nothing.
static void finish(lockstep_handle operation) {
    await(operation);
    lockstep_free(operation);
}

int main(int count, char **arguments) {
    if (count != 2) return fputs("usage: sum NUMBER\n", stderr), 2;
    int64_t number = atoll(arguments[1]);
    char name[64];
    snprintf(name, sizeof name, "LOCKSTEP_NAME=n%" PRId64, number);
    lockstep_handle member = lockstep_member((const char *[]){name, "LOCKSTEP_EXPECTING=3", NULL});
    await(member);

    lockstep_handle team = lockstep_team(member, "sum", &(lockstep_team_options){.size = 3, .minimum_size = 1, .timeout = 60});
    await(team);
    finish(lockstep_all_reduce(team, &(lockstep_array){.elements = &number, .type = LOCKSTEP_INT64}, LOCKSTEP_SUM));
    printf("The sum is %" PRId64 ".\n", number);

    lockstep_handle hold = lockstep_lock(member, "printer", LOCKSTEP_FOREVER);
    printf("This process has the lock, with the token %" PRIu64 ".\n", await(hold).number);
    finish(lockstep_close(hold));

    finish(lockstep_team_barrier(team));
    finish(lockstep_close(member));
    lockstep_free(hold);
    lockstep_free(team);
    lockstep_free(member);
}
