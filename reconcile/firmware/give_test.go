package firmware

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// testHost has the firmware state of one guest.
type testHost struct {
	hypervisor.Host
	variables, tpm string
}

func (h *testHost) ReadTPM(context.Context, string, string) ([]byte, error) {
	return []byte(h.tpm), nil
}

func (h *testHost) SwapTPM(_ context.Context, _, _ string, _, next []byte) error {
	h.tpm = string(next)
	return nil
}

func (h *testHost) ReadVariables(context.Context, string) ([]byte, error) {
	return []byte(h.variables), nil
}

func (h *testHost) StatFiles(_ context.Context, files []string) (map[string]hypervisor.FileInfo, error) {
	return map[string]hypervisor.FileInfo{files[0]: {}}, nil
}

// testGuest is a guest with a TPM that is off on host.a, and the record of its copies.
type testGuest struct {
	Guest
	host   testHost
	record state.State
}

func newTestGuest(op state.Operation) *testGuest {
	op.ID, op.Instance = "op", "instance.vm"
	in := &state.Instance{UUID: "u", Address: op.Instance, Host: "host.a", Found: &state.Found{TPM: "2.0"}}
	domain := func(context.Context, spec.Address, uint64) (*hypervisor.Domain, error) {
		return &hypervisor.Domain{Power: hypervisor.PowerOff, TPM: spec.TPM{Version: "2.0"}}, nil
	}
	g := &testGuest{}
	g.record.Level = state.Level
	g.Guest = Guest{
		Keeper: &Keeper{
			State: func() state.State { return g.record },
			Commit: func(_ context.Context, c state.Command) error {
				if f := c.NoteFirmware.Put; f != nil {
					g.record.Firmware = g.record.Firmware.With(f.Key(), f)
				}
				return nil
			},
			Seal: func(text string) (spec.Secret, error) {
				return spec.Secret{Sealed: []byte(text), HMAC: []byte(text)}, nil
			},
			Unseal: func(s spec.Secret) (string, error) { return string(s.Sealed), nil },
		},
		Journal: journal.Journal{Op: &op, Instance: in}, Desired: state.NewDesired(&spec.Spec{}), Copies: &Copies{},
		Address: func() spec.Address { return in.Address }, Warn: func(string, ...any) {}, HostName: spec.Address.Short,
		CommitOnce: func(_ context.Context, step string) error {
			g.AddStep(step)
			return nil
		},
		Host:        func(context.Context, spec.Address) (hypervisor.Host, error) { return &g.host, nil },
		ClaimedHost: func(context.Context, spec.Address) (hypervisor.TPMs, error) { return &g.host, nil },
		ReadDomain:  domain, FindDomain: domain,
		Recorded: func() (*state.Instance, error) { return in, nil },
	}
	return g
}

// put records a copy whose only part has the content: the variables if f has a Path, and otherwise the TPM's state.
func (g *testGuest) put(t *testing.T, f state.Firmware, content string) {
	t.Helper()
	part, err := g.sealPart([]byte(content))
	if err != nil {
		t.Fatal(err)
	}
	f.UUID = g.Instance.UUID
	if f.Path != "" {
		f.Variables = part
	} else {
		f.TPMVersion, f.TPM = "2.0", part
	}
	g.record.Firmware = g.record.Firmware.With(f.Key(), &f)
}

func (g *testGuest) tpmsSetAside() (all []string) {
	for _, f := range g.record.AllFirmware(g.Instance.UUID, state.FirmwareAside) {
		s, _ := g.open(f)
		all = append(all, string(s.TPM))
	}
	return all
}

func TestFailoverSetsAsideWhatItOverwrites(t *testing.T) {
	g := newTestGuest(state.Operation{Action: state.Migrate, Kind: state.Evacuate})
	g.host.tpm = "earlier"
	g.put(t, state.Firmware{}, "recorded")
	err := g.GiveTPM(t.Context())
	if aside := g.tpmsSetAside(); err != nil || g.host.tpm != "recorded" || !slices.Equal(aside, []string{"earlier"}) {
		t.Errorf("the host has %q, and %q is set aside: %v", g.host.tpm, aside, err)
	}
}

func TestFailoverRefusesABlankTPM(t *testing.T) {
	g := newTestGuest(state.Operation{Action: state.Migrate, Kind: state.Evacuate})
	if err := g.GiveTPM(t.Context()); !errors.Is(err, journal.ErrInvalid) {
		t.Errorf("got %v", err)
	}
}

func TestRequestedCopyIsGivenAndTakenBack(t *testing.T) {
	g := newTestGuest(state.Operation{Action: state.Reboot, Firmware: "name"})
	g.host.tpm = "own"
	g.put(t, state.Firmware{Use: state.FirmwareAside, Name: "name"}, "requested")
	if err := g.Give(t.Context()); err != nil || g.host.tpm != "requested" {
		t.Fatalf("the host has %q: %v", g.host.tpm, err)
	}
	if err := g.TakeBack(t.Context(), func() error { return nil }); err != nil || g.host.tpm != "own" {
		t.Errorf("after the undo, the host has %q: %v", g.host.tpm, err)
	}
}

func TestStateThatCannotBeSealedIsNotReplaced(t *testing.T) {
	g := newTestGuest(state.Operation{Action: state.Reboot, Firmware: "name"})
	g.host.tpm = "own"
	g.put(t, state.Firmware{Use: state.FirmwareAside, Name: "name"}, "requested")
	g.Seal = nil
	if err := g.Give(t.Context()); err != nil || g.host.tpm != "own" {
		t.Errorf("the host has %q: %v", g.host.tpm, err)
	}
}

// The next read replaces the current copy by what the host has. That loses nothing only on the guest's last host.
func TestCopyWithoutItsKeyIsSetAsideIfTheHostsVariablesAreOlder(t *testing.T) {
	for lastHost, want := range map[spec.Address]int{"host.a": 0, "host.b": 1} {
		g := newTestGuest(state.Operation{Action: state.Create, Kind: state.Unshelve})
		g.Shelved = &state.Shelved{}
		g.Shelved.Instance.Host = lastHost
		g.record.Hosts = g.record.Hosts.With(string(lastHost), &state.Host{Address: lastHost})
		g.host.variables = "on host.a"
		g.put(t, state.Firmware{Path: "/vars.fd", Host: lastHost, Final: true}, "recorded")
		g.Unseal = func(spec.Secret) (string, error) { return "", errors.New("wrong key") }
		err := g.FindCopies(t.Context())
		if aside := g.record.AllFirmware("u", state.FirmwareAside); err != nil || len(aside) != want {
			t.Errorf("shelved on %s: %d copies are set aside, want %d: %v", lastHost, len(aside), want, err)
		}
	}
}
