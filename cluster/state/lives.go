package state

import "github.com/novaplan/novaplan/spec"

// EndedLives returns the UUIDs of all lives that have begun and are over: of terminated instances, and of those that
// were never finished. A domain of one that is off came from a call that arrived late, and is nobody's. A life keeps
// its UUID when its block gets another name, so the address in a domain's stamp doesn't say which one it was derived
// from: whoever asks of many domains keeps the answer. It takes a hash per life that ever was.
func (st State) EndedLives() map[string]bool {
	ended := make(map[string]bool, st.Lives.Len())
	for address, lives := range st.Lives.All() {
		for n := lives; n > 0; n-- {
			ended[InstanceUUID(st.ClusterID, spec.Address(address), n)] = true
		}
	}
	for _, in := range st.Instances.All() {
		delete(ended, in.UUID)
	}
	return ended
}

// beginLife counts the life that an instance begins. An instance that got another address while it was being made has a
// life of its former one, which may be less than its new one has had: no life may be given twice.
func (t *transition) beginLife(in *Instance) {
	if lives, _ := t.Lives.Get(string(in.Address)); lives < in.Incarnation || t.Level < LevelServed {
		t.Lives = t.Lives.With(string(in.Address), in.Incarnation)
	}
}
