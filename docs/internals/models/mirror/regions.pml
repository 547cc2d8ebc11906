/*
 * A mirror's cut (rules 5 to 8 of docs/internals/mirror.md), and with FENCE its fence (rules 10 and 11).
 *
 * The cut: two groups append entries, each of which may be caused by the other group's last committed entry. The mirror receives
 * committed entries, and reads the two ends at different moments. Every cut must have the causes of its entries.
 *
 *   OWN_TIME    An entry may be earlier than its cause.
 *   LATE_BASE   The base is taken when the ends have been read.
 *   STALE_END   An end is read on a replica that lacks entries.
 *   SAME_TIME   The cut also takes the entries at the time of the first missing entry.
 *
 * The fence: a node asks two grantors for leases, and messages are late or lost. The node must have no lease after the promotion.
 *
 *   FROM_GRANT  A lease counts from the arrival of its grant.
 *   MIRROR_ONLY The promotion does not stop the witness.
 *   FORGETFUL   A grantor that restarts assumes that it has granted nothing.
 */
#ifndef FENCE

#define LENGTH 2
#define at(group, index) ((group) * LENGTH + (index) - 1)

byte stamp[2 * LENGTH], cause[2 * LENGTH];
byte length[2], committed[2], received[2];
byte base[2], reported[2];
bool isPolling, hasReported[2];

inline append(group) {
    select (time : 1 .. 3);
    if :: length[group] > 0 && stamp[at(group, length[group])] > time -> time = stamp[at(group, length[group])] :: else fi;
    length[group]++;
    if :: cause[at(group, length[group])] = committed[1 - group] :: skip fi;
#ifndef OWN_TIME
    if
    :: cause[at(group, length[group])] > 0 && stamp[at(1 - group, committed[1 - group])] > time ->
        time = stamp[at(1 - group, committed[1 - group])]
    :: else
    fi;
#endif
    stamp[at(group, length[group])] = time;
    time = 0
}

active [2] proctype Group() {
    byte time;
end:
    do
    :: atomic { length[_pid] < LENGTH -> append(_pid) }
    :: d_step { committed[_pid] < length[_pid] -> committed[_pid]++ }
    :: d_step { received[_pid] < committed[_pid] -> received[_pid]++ }
    :: d_step {
        isPolling && !hasReported[_pid] -> hasReported[_pid] = true;
#ifdef STALE_END
        reported[_pid] = received[_pid]
#else
        reported[_pid] = length[_pid]
#endif
    }
    od
}

#ifdef SAME_TIME
#define isEarlier(group, index) (stamp[at(group, index)] < limit || stamp[at(group, index)] == limit)
#else
#define isEarlier(group, index) (stamp[at(group, index)] < limit)
#endif
#define hasNext(group) (reported[group] <= base[group] || received[group] > base[group])

/* One poll is enough, because the union of two cuts is a cut. */
active proctype Mirror() {
    byte limit = 255, group, index, cut[2];
    d_step { base[0] = received[0]; base[1] = received[1]; isPolling = true };
    hasReported[0] && hasReported[1];
#ifdef LATE_BASE
    d_step { base[0] = received[0]; base[1] = received[1] };
#endif
end:
    d_step {
        hasNext(0) && hasNext(1);
        for (group : 0 .. 1) {
            if :: reported[group] > base[group] && isEarlier(group, base[group] + 1) -> limit = stamp[at(group, base[group] + 1)] :: else fi
        };
        for (group : 0 .. 1) {
            for (index : 1 .. base[group]) { if :: isEarlier(group, index) -> cut[group] = index :: else fi }
        };
        for (group : 0 .. 1) {
            for (index : 1 .. cut[group]) { assert(cause[at(group, index)] <= cut[1 - group]) }
        };
        skip
    }
}

#else

#define TERM 2
#define NOW_MAX 7

byte now, leaseEnd, grantEnd[2];
bool isRevoked[2];

/* Grantor 0 is the mirror, and grantor 1 is the witness. Each process is one request of the node after another. */
active [2] proctype Lease() {
    byte askedAt;
end:
    do
    :: askedAt = now;
        if
        :: d_step { !isRevoked[_pid] -> grantEnd[_pid] = now + TERM };
#ifdef FROM_GRANT
            askedAt = now;
#endif
            d_step { leaseEnd = (askedAt + TERM > leaseEnd -> askedAt + TERM : leaseEnd) }
        :: skip
        fi
    od
}

#ifdef MIRROR_ONLY
#define hasStopped(grantor) (grantor == 1 || isRevoked[grantor] && now >= grantEnd[grantor])
#else
#define hasStopped(grantor) (isRevoked[grantor] && now >= grantEnd[grantor])
#endif

active proctype Operator() {
    bool isPromoted;
    byte grantor;
end:
    do
    :: d_step { now < NOW_MAX -> now++ }
    :: grantor = 1 - grantor
    :: isRevoked[grantor] = true
#ifdef FORGETFUL
    :: grantEnd[grantor] = 0
#else
    :: grantEnd[grantor] = now + TERM
#endif
    :: d_step { hasStopped(0) && hasStopped(1) -> isPromoted = true }
    :: assert(!isPromoted || now >= leaseEnd)
    od
}

#endif
