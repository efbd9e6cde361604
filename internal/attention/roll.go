package attention

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
)

// RollCommand is what a controller knows of the command that drives the roll.
type RollCommand int

// The states of that command.
const (
	CommandUnknown RollCommand = iota
	CommandRuns
	CommandEnded
)

// addRoll lists a roll that no command carries on. Its hosts take no guests, and nothing else would tell if one stayed
// off.
func (f *finder) addRoll() {
	roll, key := f.State.Roll, keyOf(RollInterrupted, "fleet", "")
	if roll == nil {
		return
	}
	if !f.IsUnattended && f.RollCommand != CommandEnded {
		f.undecided[key] = f.RollCommand == CommandUnknown
		return
	}
	done, held := 0, []string(nil)
	for _, h := range roll.Hosts {
		if h.Stage == state.RollDone {
			done++
		} else if h.Stage.IsOutOfService() {
			held = append(held, h.Host.Name)
		}
	}
	problem := fmt.Sprintf("the roll that %s began has stopped after %d of %s, and no command is carrying it on",
		roll.By, done, phrase.Count(len(roll.Hosts), "host", "hosts"))
	if len(held) > 0 {
		problem += "; it keeps guests off " + listSome(held)
	}
	f.add(key, problem, "`novaplan roll` continues it, with the same -run as before; `novaplan roll -abort` ends it")
}

// How long the command of a roll may be silent before it counts as ended.
const (
	rollSilence = time.Minute
	// The clients of c779dc75 and earlier speak only at each step, and the servicing of a host lies between two.
	stepSilence = time.Hour
)

// RollWatch follows the signs of life of the command that drives the roll. It is safe for concurrent use.
type RollWatch struct {
	mu      sync.Mutex
	term    uint64
	at      time.Time // of the last sign, or of the first question in this term
	command RollCommand
	// reported is the time of the last call of Note. A command that makes none shows only by its steps.
	reported time.Time
}

// Note takes the word of a command.
func (w *RollWatch) Note(st state.State, c RollCommand) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.term, w.at, w.command, w.reported = st.Term, time.Now(), c, time.Now()
}

// NoteStep takes a step of the roll as a sign of life.
func (w *RollWatch) NoteStep(st state.State) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.term, w.at, w.command = st.Term, time.Now(), CommandRuns
}

// Get returns the state of the command. Only a leader may ask.
func (w *RollWatch) Get(st state.State) RollCommand {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.term != st.Term || w.at.IsZero() { // It may have spoken to another leader.
		w.term, w.at, w.command = st.Term, time.Now(), CommandUnknown
	}
	silence := rollSilence
	if w.command == CommandRuns && w.at.Sub(w.reported) > rollSilence {
		silence = stepSilence
	}
	if time.Since(w.at) >= silence {
		return CommandEnded
	}
	return w.command
}

// isStoppedByRoll reports whether a stopped guest waits for the roll. Once its host is back, it does so only for as
// long as the command runs that will start it.
func (f *finder) isStoppedByRoll(in *state.Instance) bool {
	roll := f.State.Roll
	stage := roll.StageOf(f.State.Desired.Index.Hosts[in.Host])
	return stage.IsOutOfService() && slices.Contains(roll.Stops, in.UUID) &&
		(stage != state.RollBack || f.RollCommand == CommandRuns && f.Seen.Hosts[in.Host].Reachable)
}
