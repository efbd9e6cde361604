package attention

import (
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
)

// failingReceivers is the entry of State.Receivers whose Open has a name, a tab and a cause for each receiver that keeps
// failing. No notify block can have this name.
const failingReceivers = "#failing"

// FindFailingReceivers returns why receivers keep failing, by their names. Some may have been removed since.
func FindFailingReceivers(st state.State) map[string]string {
	causes := map[string]string{}
	if r, known := st.Receivers.Get(failingReceivers); known {
		for _, entry := range r.Open {
			name, cause, _ := strings.Cut(entry, "\t")
			causes[name] = cause
		}
	}
	return causes
}

// NoteFailingReceiver returns the command that records why a receiver keeps failing, or with "" that it doesn't. It
// also forgets the receivers that were removed.
func NoteFailingReceiver(st state.State, name, cause string) *state.NoteDelivery {
	note := &state.NoteDelivery{Receiver: failingReceivers}
	if r, known := st.Receivers.Get(failingReceivers); known {
		note.Version = r.Version
		note.Ended = slices.DeleteFunc(slices.Clone(r.Open), func(entry string) bool {
			other, _, _ := strings.Cut(entry, "\t")
			return other != name && hasReceiver(st, other)
		})
	}
	if cause != "" {
		note.Begun = []string{name + "\t" + cause}
	}
	return note
}

func hasReceiver(st state.State, name string) bool {
	_, has := st.ConfigBlocks.Get("notify." + name)
	return has
}

// ReceiverKey returns the key of the item about a receiver that keeps failing.
func ReceiverKey(name string) Key { return keyOf(ReceiverFailing, "notify "+name, "") }

func (f *finder) addReceivers() {
	causes := FindFailingReceivers(f.State)
	for _, name := range slices.Sorted(maps.Keys(causes)) {
		if hasReceiver(f.State, name) {
			f.add(ReceiverKey(name), "its messages keep failing, so it is told of nothing: "+causes[name],
				advise.Command("server notify %s", name)+" on a server, and the leader's log, show the reason; "+
					"mend the receiver, or mend or remove its block and reload")
		}
	}
}
