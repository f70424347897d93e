// This program checks a history of metadata operations for linearizability, with Porcupine.
//
//	linearizable HISTORY.JSONL     exit 0: linearizable; 4: not linearizable; 1: no verdict
//
// Each topic is a register that holds a number, or 0 while the topic does not exist. A line has `process`, `topic`, `verb`
// (create, update, delete or show), `value`, `t0`, `t1` and `outcome`: ok, absent, exists, or unknown.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

type operation struct {
	Process              int
	Topic, Verb, Outcome string
	Value, T0, T1        int64
}

// apply returns the outcome that a sequential register gives, and its next state.
func apply(state int64, op operation) (string, int64) {
	switch {
	case op.Verb == "create" && state != 0:
		return "exists", state
	case op.Verb != "create" && state == 0:
		return "absent", 0
	case op.Verb == "delete":
		return "ok", 0
	case op.Verb == "show":
		return "ok", state
	}
	return "ok", op.Value
}

var model = porcupine.Model{
	Init: func() any { return int64(0) },
	Step: func(state, input, _ any) (bool, any) {
		op := input.(operation)
		outcome, next := apply(state.(int64), op)
		isWrongRead := op.Verb == "show" && outcome == "ok" && op.Value != next
		return op.Outcome == "unknown" || op.Outcome == outcome && !isWrongRead, next
	},
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: linearizable HISTORY.JSONL")
	}
	file, err := os.Open(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	registers := map[string][]porcupine.Operation{}
	for lines := json.NewDecoder(file); lines.More(); {
		var op operation
		if err := lines.Decode(&op); err != nil {
			log.Fatal(err)
		}
		if op.Outcome == "unknown" {
			op.T1 = math.MaxInt64 // it may take effect at any later time, which includes never
		}
		registers[op.Topic] = append(registers[op.Topic], porcupine.Operation{ClientId: op.Process, Input: op, Call: op.T0, Return: op.T1})
	}
	if len(registers) == 0 {
		log.Fatal("the history is empty")
	}
	for _, topic := range slices.Sorted(maps.Keys(registers)) {
		switch porcupine.CheckOperationsTimeout(model, registers[topic], 2*time.Minute) {
		case porcupine.Illegal:
			fmt.Printf("the operations on topic %s are not linearizable\n", topic)
			os.Exit(4)
		case porcupine.Unknown:
			log.Fatalf("the search for an order of the operations on topic %s timed out", topic)
		}
	}
}
