// The history file, and the ledger that says when everything has been consumed. Only tide-check judges: the ledger
// decides how long to wait.
package main

import (
	"bufio"
	"fmt"
	"os"
	"sync"
	"time"
)

var started = time.Now()

// now returns wall-clock microseconds that never step.
func now() int64 { return started.UnixMicro() + time.Since(started).Microseconds() }

type history struct {
	sync.Mutex
	file *os.File
	out  *bufio.Writer
}

func newHistory(path string) *history {
	file, err := os.Create(path)
	must(err)
	return &history{file: file, out: bufio.NewWriterSize(file, 1<<16)}
}

// add writes one event. `fields` are further members of its JSON object.
func (h *history) add(kind string, o outcome, t0, t1 int64, topic, fields string) {
	h.Lock()
	defer h.Unlock()
	fmt.Fprintf(h.out, `{"f":"%s","o":"%s","t0":%d,"t1":%d,"topic":"%s",%s}`+"\n", kind, o, t0, t1, topic, fields)
}

func (h *history) group(g *group, drainedAt int64) {
	h.add("group", ok, 0, drainedAt, g.topic.name, fmt.Sprintf(`"group":"%s","drained":true,"ordered":%t,"max":%d`, g.name, g.isOrdered, g.attempts))
}

func (h *history) close() {
	must(h.out.Flush())
	must(h.file.Close())
}

// What is known about one value.
type fact uint8

const (
	stored fact = 1 << iota // a send or a commit was acknowledged
	maybeRecalled
	seen
	halfStored
	ended // the outcome of its transaction is known
	workDone
	auditDone
)

type ledger struct {
	sync.Mutex
	facts    map[uint64]fact
	progress time.Time
}

func newLedger() *ledger { return &ledger{facts: map[uint64]fact{}} }

func (l *ledger) note(value uint64, f fact) {
	l.Lock()
	defer l.Unlock()
	if l.facts[value]&f != f {
		l.facts[value] |= f
		l.progress = time.Now()
	}
}

func (f fact) isPending() bool {
	isOwed := f&seen != 0 || f&(stored|maybeRecalled) == stored
	return isOwed && f&(workDone|auditDone) != workDone|auditDone || f&(halfStored|ended) == halfStored
}

// awaitDrained returns when it stopped waiting, and how many values were still pending then.
func (l *ledger) awaitDrained(patience time.Duration) (at int64, left int) {
	for began := time.Now(); ; time.Sleep(300 * time.Millisecond) {
		l.Lock()
		at, left = now(), 0
		for _, f := range l.facts {
			if f.isPending() {
				left++
			}
		}
		isStuck := time.Since(l.progress) > patience && time.Since(began) > patience
		l.Unlock()
		if left == 0 || isStuck {
			return at, left
		}
	}
}
