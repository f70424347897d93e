/* seglog_repair.pml: one segment from its last append to its trim, while its replicas change.
 *
 * The segment's row has versions; the index of one is what the code calls `set_index`. A storage
 * node may act on ANY version that there ever was, at any step: that covers a watch that lags, a
 * start that follows a voter which is behind, and a replica that returns after a long time.
 *
 * The rules, each with the switch that takes it away:
 *   only a sealed segment's replicas change                                          M_CHANGE_OPEN
 *   a copy is whole at the sealed length, not where its source ends                  M_SOURCE_END
 *   it is reported when it is on the disk                                            M_REPORT_UNSYNCED
 *   ... and when the version that it was made for is on the disk, too                M_VERSION_NOT_KEPT
 *   a report counts only for the version that it was made for                        M_REPORT_ANY_VERSION
 *   ... so never for a trimmed segment                                               M_REPORT_AFTER_TRIM
 *   the outgoing replica keeps its copy until the row has lost its name              M_DROP_EARLY
 *   a copy is dropped only by a later version than the one that it was made for      M_DROP_STALE
 *   a drained node goes when no row names it, not as incoming either                 M_RETIRE_INCOMING
 *   a reader calls blocks lost only if the replicas that it asked are still the set  M_READ_OLD_SET
 *
 * Asserted: seal covers acks; "copies never fall": the set has two whole copies, less one for each
 * disk that failed; a reader never calls lost what the set has. M_REACH: two changes can happen.
 * FAULTS: disks that are lost, or put back from an older copy. Crashes cost none. */
#ifndef FAULTS
#define FAULTS 0
#endif
#ifndef N
#define N 2 /* blocks */
#endif
#ifndef V
#define V 6 /* versions of the row */
#endif
#define NN      4
#define NOBODY  NN
#define FIRST   7 /* the set that the owner writes to: nodes 0, 1, 2 */
#define OPEN    0
#define SEALED  1
#define TRIMMED 2

#define has(bits, n) (((bits) >> (n)) & 1)
#define named(v, n)  (has(set[v], n) || incoming[v] == n)
#define whole(n)     (has(set[now], n) && held[n] >= length)
#define copies       (whole(0) + whole(1) + whole(2) + whole(3))
#define at_least(k)  ((held[0] >= k) + (held[1] >= k) + (held[2] >= k))

/* Metadata. */
byte set[V], incoming[V], outgoing[V], state[V], now;
byte length;  /* sealed at */
byte retired; /* nodes, as bits: drained and gone, or lost */
byte swaps;

/* Storage nodes. */
byte held[NN];     /* blocks on the disk */
byte written[NN];  /* ... and those that a crash takes */
byte made_for[NN]; /* version, on the disk */
byte report = NOBODY, report_for; /* one is on its way, for any time; it may come again */
byte faults;

/* The owner, and a reader. */
byte acked;
byte asks = NOBODY, asks_of; /* the node that is asked next, by the set of this version */

byte n, m, v;

inline pick(x, count) { if :: x = 0 :: count > 1 -> x = 1 :: count > 2 -> x = 2 :: count > 3 -> x = 3
                           :: count > 4 -> x = 4 :: count > 5 -> x = 5 :: count > 6 -> x = 6 fi }

inline version(s, in, out, st) {
  set[now + 1] = s; incoming[now + 1] = in; outgoing[now + 1] = out; state[now + 1] = st; now++
}

inline append() { /* fenced once it is sealed */
  if
  :: state[now] == OPEN && n < 3 && held[n] < N && !has(retired, n) ->
     held[n]++; written[n] = held[n];
     if :: at_least(acked + 1) >= 2 -> acked++ :: else fi
  :: else
  fi
}

/* A roll ends at the commit position, and may leave a longer tail on one replica. Recovery ends at
 * the longer of two answers, and copies. The other models have the steps between. */
inline seal() {
  if
  :: state[now] == OPEN && now + 1 < V && n != m && has(set[now] & ~retired, n) && has(set[now] & ~retired, m) && held[n] >= held[m] ->
     if
     :: length = acked
     :: length = held[n]; held[m] = length; written[m] = length
     fi;
     assert(length >= acked);
     version(set[now], NOBODY, NOBODY, SEALED)
  :: else
  fi
}

#ifdef M_CHANGE_OPEN
#define may_change(v) (state[v] != TRIMMED)
#else
#define may_change(v) (state[v] == SEALED)
#endif

inline begin_or_cancel() {
  if
  :: now + 1 < V && may_change(now) && incoming[now] == NOBODY && !has(set[now], n) && has(set[now], m) && !has(retired, n) ->
     version(set[now], n, m, state[now])
  :: now + 1 < V && incoming[now] != NOBODY -> version(set[now], NOBODY, NOBODY, state[now])
  :: else
  fi
}

/* Node n takes a block from m: as the incoming one, or as a replica that is short. */
inline pull() {
  if
  :: may_change(v) && named(v, n) && n != m && !has(retired, m) && written[n] < held[m] &&
     (state[v] == OPEN || written[n] < length) -> written[n]++
  :: else
  fi
}

#ifdef M_REPORT_UNSYNCED
#define copied(n) written[n]
#else
#define copied(n) held[n]
#endif
#if defined(M_SOURCE_END)
#define is_whole(n) (n != m && has(set[v], m) && copied(n) >= held[m])
#else
#define is_whole(n) (state[v] == OPEN -> copied(n) >= held[outgoing[v]] : copied(n) >= length)
#endif

inline tell() {
  if
  :: incoming[v] == n && v >= made_for[n] && is_whole(n) ->
#ifndef M_VERSION_NOT_KEPT
     made_for[n] = v;
#endif
     report = n; report_for = v
  :: else
  fi
}

#if defined(M_REPORT_ANY_VERSION)
#define report_counts (incoming[now] == report)
#define changed now
#elif defined(M_REPORT_AFTER_TRIM)
#define report_counts (report_for == now || (state[now] == TRIMMED && report_for + 1 == now))
#define changed report_for
#else
#define report_counts (report_for == now)
#define changed now
#endif

inline swap() {
  if
  :: now + 1 < V && report != NOBODY && report_counts ->
     m = (set[changed] | (1 << report)) & ~(1 << outgoing[changed]);
     v = state[changed];
     version(m, NOBODY, NOBODY, v);
#ifdef M_REACH
     swaps++; assert(swaps < 2)
#endif
  :: else
  fi
}

#ifdef M_DROP_EARLY
#define is_unwanted (!named(v, n) || outgoing[v] == n)
#else
#define is_unwanted (!named(v, n))
#endif
#ifdef M_DROP_STALE
#define is_later true
#else
#define is_later (v > made_for[n])
#endif

inline drop() {
  if
  :: state[v] == TRIMMED || (is_unwanted && is_later) -> held[n] = 0; written[n] = 0
  :: else
  fi
}

#ifdef M_RETIRE_INCOMING
#define may_retire(n) !has(set[now], n)
#else
#define may_retire(n) !named(now, n)
#endif

inline retire() { /* the end of a drain: the disk goes, and that is no fault */
  if
  :: may_retire(n) -> retired = retired | (1 << n); held[n] = 0; written[n] = 0
  :: else
  fi
}

inline fail() {
  if
  :: faults < FAULTS && state[now] == SEALED ->
     faults++; written[n] = 0; held[n] = 0;
     if :: retired = retired | (1 << n) :: made_for[n] = 0 fi
  :: else
  fi
}

/* It asks the replicas of some version one after the other for the last block. */
inline read() {
  if
  :: asks == NOBODY && state[v] == SEALED && length > 0 -> asks = 0; asks_of = v
  :: asks != NOBODY && has(set[asks_of], asks) && held[asks] >= length -> asks = NOBODY; asks_of = 0
  :: asks != NOBODY && !(has(set[asks_of], asks) && held[asks] >= length) ->
     asks++;
#ifdef M_READ_OLD_SET
     assert(asks < NOBODY || state[now] == TRIMMED);
#else
     assert(asks < NOBODY || asks_of != now);
#endif
     if :: asks == NOBODY -> asks_of = 0 :: else fi
  :: else
  fi
}

active proctype world() {
  d_step { set[0] = FIRST; incoming[0] = NOBODY; outgoing[0] = NOBODY }
  do
  :: atomic {
       if
       :: pick(n, NN); append()
       :: pick(n, NN); pick(m, NN); seal()
       :: pick(n, NN); pick(m, NN); begin_or_cancel()
       :: swap()
       :: now + 1 < V && state[now] == SEALED -> version(set[now], NOBODY, NOBODY, TRIMMED)
       :: pick(n, NN); retire()
       :: pick(n, NN); fail()
#ifdef READER
       :: pick(v, now + 1); read()
#endif
       :: pick(n, NN);
          if
          :: !has(retired, n) ->
             if
             :: pick(m, NN); pick(v, now + 1); pull()
             :: held[n] = written[n] /* a sync */
             :: written[n] = held[n] /* a crash */
             :: pick(m, NN); pick(v, now + 1); tell()
             :: pick(v, now + 1); drop()
             fi
          :: else
          fi
       fi;
       assert(state[now] != SEALED || copies + faults >= 2);
       n = 0; m = 0; v = 0
     }
  od
}
