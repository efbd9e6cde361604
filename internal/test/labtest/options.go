//go:build linux

package labtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// Option makes a lab differ from the default one. It holds arguments of `lab up`.
type Option []string

// Traits makes one host differ from the others:
//
//	lab := labtest.Up(t, 2, labtest.Traits("kvm2", "release=trixie", "lang=de"), labtest.MigrationNet())
//
// The traits, which examples/lab/README.md explains, are:
//
//	release=bullseye|trixie|trixie-backports
//	lang=de
//	user=libvirt-qemu
//	names=none
//	without=interface+nwfilter+network+secret+nodedev+storage (any of them)
//	clock=+10m
//	var=64M
//	pool=ro
//	shared=squash|refuse
//	proxy (Host.URI leads through a proxy; see Lab.Stale)
//	kvm (the host has the machine's /dev/kvm, even one that can't run guests)
//	userfaultfd (the host has /dev/userfaultfd)
func Traits(host string, traits ...string) Option {
	return Option{"-host", host + ":" + strings.Join(traits, ",")}
}

// MigrationNet connects the hosts to a second network, which this machine can't reach; see Host.MigrationAddress.
// libvirt isn't told of it, so only migrations that ask for it use it.
func MigrationNet() Option { return Option{"-migration-net"} }

// KVMIfUsable gives every host /dev/kvm if a guest boots with it on this machine; see Lab.VirtType. Other labs of tests
// emulate, so that they behave alike on all machines.
func KVMIfUsable() Option { return Option{"-virt-type", "auto"} }

// requireTier fails a test whose tier doesn't install what its options need.
func requireTier(t testing.TB, options ...Option) {
	t.Helper()
	if strings.Contains(fmt.Sprint(options), "release=") {
		tier.Require(t, tier.All, "another Debian release")
	}
}

// SetTraits replaces the traits of a host and restarts its libvirtd. Running guests keep what they had. Without traits,
// the host becomes a default one. The trait var can't be changed.
func (l *Lab) SetTraits(host string, traits ...string) {
	l.t.Helper()
	requireTier(l.t, Traits(host, traits...))
	out, err := l.Do(l.t.Context(), "up", append(Traits(host, traits...), "-json")...)
	if err != nil {
		l.t.Fatal(err)
	}
	changed, err := parseStatus(out)
	if err != nil {
		l.t.Fatal(err)
	}
	l.Hosts = changed.Hosts
}
