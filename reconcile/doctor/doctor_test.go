package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// newChecker returns a checker of n hosts that have all answered.
func newChecker(n int) *checker {
	c := &checker{Request: Request{Spec: &spec.Spec{}}, infos: map[spec.Address]hypervisor.HostInfo{}}
	for i := range n {
		name := fmt.Sprint("kvm", i+1)
		host := spec.Host{Address: spec.NewAddress("host", name), Name: name}
		c.Spec.Hosts = append(c.Spec.Hosts, host)
		c.infos[host.Address] = hypervisor.HostInfo{UUID: name}
	}
	return c
}

func TestMigrationPairs(t *testing.T) {
	for answered, want := range map[int]int{0: 0, 1: 0, 3: 6, 12: 132, 13: 39} {
		c := newChecker(answered + 1)
		delete(c.infos, "host.kvm1")
		pairs := c.migrationPairs()
		if len(pairs) != want {
			t.Errorf("%d hosts: got %d pairs, want %d", answered, len(pairs), want)
		}
		for _, p := range pairs {
			if p[0] == p[1] || p[0].Name == "kvm1" || p[1].Name == "kvm1" {
				t.Errorf("%d hosts: unexpected pair %s, %s", answered, p[0].Name, p[1].Name)
			}
		}
	}
}

func TestMigrationPairsSpareForeignHosts(t *testing.T) {
	c := newChecker(3)
	c.Observed = &observed.Fleet{Hosts: map[spec.Address]*observed.Host{
		"host.kvm1": {Inventory: state.Inventory{Owner: "theirs"}},
		"host.kvm2": {Inventory: state.Inventory{Owner: "ours"}, Claimed: true},
		"host.kvm3": {},
	}}
	if pairs := c.migrationPairs(); len(pairs) != 2 || pairs[0][0].Name != "kvm2" || pairs[0][1].Name != "kvm3" {
		t.Errorf("got %v, want only kvm2 and kvm3", pairs)
	}
}

// Hosts that didn't answer have no UUID, and are not duplicates of each other.
func TestDuplicateUUIDs(t *testing.T) {
	c := newChecker(4)
	c.infos = map[spec.Address]hypervisor.HostInfo{"host.kvm1": {UUID: "a"}, "host.kvm3": {UUID: "a"}}
	got := c.checkDuplicateUUIDs()
	if len(got) != 1 || got[0].Host != "host.kvm3" || got[0].Peer != "host.kvm1" ||
		got[0].Status != planner.CheckFailed {
		t.Errorf("got %+v, want one failure of kvm3 against kvm1", got)
	}
}

func TestAdviceForAFailedLogin(t *testing.T) {
	from, to := &spec.Host{Name: "kvm1"}, &spec.Host{Name: "kvm2", URI: "qemu+ssh://kvm2/system"}
	for peerURI, want := range map[string][2]string{
		"":                        {"set peer_uri of kvm2", "qemu+ssh://kvm2/system"},
		"qemu+ssh://other/system": {"correct peer_uri of kvm2", "qemu+ssh://other/system"},
	} {
		to.PeerURI = peerURI
		advice, command, _ := strings.Cut(loginFix(from, to, want[1]), "\n")
		if !strings.Contains(advice, want[0]) || command != "virsh -c "+want[1]+" version" {
			t.Errorf("peer_uri %q: %s\n%s", peerURI, advice, command)
		}
	}
}
