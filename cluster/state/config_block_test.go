package state

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func blockCommand(name string, was uint64, sealed string) Command {
	c := &SetConfigBlock{Name: name, Was: was, Member: "alpha"}
	if sealed != "" {
		c.Summary = "what it does"
		c.Text = spec.Secret{HMAC: []byte("hmac of " + sealed), Sealed: []byte(sealed)}
	}
	return Command{SetConfigBlock: c}
}

func machineWithBlock(t *testing.T) (*machine, uint64) {
	m := newMachine(t)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelRealSize}})
	m.mustRefuse(NotReady, blockCommand("oidc", 0, "one"))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelDrift}})
	m.must(blockCommand("oidc", 0, "one"))
	return m, m.st.Index
}

func TestConfigBlocksAreRefused(t *testing.T) {
	m, version := machineWithBlock(t)
	unsealed := blockCommand("archive", 0, "a")
	unsealed.SetConfigBlock.Text = spec.NewSecret("plain")
	for code, commands := range map[RefusalCode][]Command{
		Stale:   {blockCommand("oidc", 0, "two"), blockCommand("oidc", version-1, ""), blockCommand("archive", 1, "a")},
		Unknown: {blockCommand("archive", 0, "")},
		Invalid: {
			unsealed, blockCommand("", 0, "a"), blockCommand("archive", 0, strings.Repeat("a", MaxConfigBlockBytes+1)),
		},
	} {
		for _, c := range commands {
			m.mustRefuse(code, c)
		}
	}
	for i := 1; i < MaxConfigBlocks; i++ {
		m.must(blockCommand(strings.Repeat("n", i), 0, "a"))
	}
	m.mustRefuse(LimitReached, blockCommand("archive", 0, "a"))
	m.must(blockCommand("oidc", version, "two"))
}

func TestConfigBlockIsStoredResealedAndRemoved(t *testing.T) {
	m, version := machineWithBlock(t)
	m.must(Command{Reseal: &Reseal{Secrets: []Resealed{
		{Was: []byte("hmac of one"), Now: spec.Secret{HMAC: []byte("new"), Sealed: []byte("anew")}},
	}}})
	back := restoredFrom(t, m.st)
	if b, _ := back.ConfigBlocks.Get("oidc"); b == nil || b.Version != version || b.Member != "alpha" {
		t.Fatalf("restored as %+v", b)
	}
	if all := slices.Collect(back.ConfigSecrets()); len(all) != 1 || string(all[0].Sealed) != "anew" {
		t.Errorf("the secrets are %#v", all)
	}
	m.must(blockCommand("oidc", version, ""))
	if e, _ := m.st.Event(m.st.LastEvent); m.st.ConfigBlocks.Len() != 0 || e.Message != "oidc is removed" {
		t.Errorf("%d blocks after %q", m.st.ConfigBlocks.Len(), e.Message)
	}
}

func TestRunningServersKeepTheirConfigBlocks(t *testing.T) {
	m, version := machineWithBlock(t)
	archived := m.st
	m.must(blockCommand("oidc", version, ""))
	m.must(blockCommand("archive", 0, "a"))
	if blocks := m.st.ConfigBlocksOver(archived); blocks != m.st.ConfigBlocks {
		t.Errorf("the cluster's own archive leaves %d blocks", blocks.Len())
	}
	archived.ClusterID = "another"
	if blocks := m.st.ConfigBlocksOver(archived); blocks.Len() != 2 {
		t.Errorf("another cluster's archive leaves %d blocks", blocks.Len())
	}
}
