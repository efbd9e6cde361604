package secrets

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
)

func TestFirmwareIsResealedInSmallEntries(t *testing.T) {
	old, st := seal.NewKey(), state.State{Level: state.Level}
	for _, uuid := range []string{"a", "b", "c"} {
		f := &state.Firmware{UUID: uuid}
		f.Variables.Content, f.TPM.Content = old.Seal(strings.Repeat(uuid, state.MaxFirmwarePart)), old.Seal(uuid)
		st.Firmware = st.Firmware.With(f.Key(), f)
	}
	key, _ := old.WithIndependentNext()
	key, _ = key.WithNextActive()
	commands := ResealCommands(key, st)
	for _, c := range commands {
		st, _ = state.Apply(st, state.Entry{Command: c})
	}
	for secret := range st.FirmwareSecrets() {
		if old.SealedBy(secret) != "" || key.SealedBy(secret) == "" || len(commands) != 3 {
			t.Errorf("after %d commands a part is sealed by %q", len(commands), key.SealedBy(secret))
		}
	}
}
