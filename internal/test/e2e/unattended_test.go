//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	siteDB      = "instance.db"
	siteSuspect = "instance.suspect"
	siteCart    = "shop/instance.cart"
)

func siteWeb(n int) string { return fmt.Sprintf("module.web.instance.vm[%d]", n) }

// TestUnattendedSite runs a site with all of the manual's recommendations together: servers from init and join, a
// branch with a shared module, a receiver, archives, backups, fencing and a tenant. Every server leads in turn, and then
// all are lost. A new feature that works unattended joins this test.
func TestUnattendedSite(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	s := newSite(t)
	s.settleIn()
	s.onCall.run("stop", "-auto-approve", "-reason", "it sends spam", siteSuspect).ok()
	for i, m := range s.members {
		s.lead(m)
		s.appliesMerge(i)
		s.restartsCrashedGuest()
		s.backsUp()
		s.survivesHostLoss(m)
		s.keepsStop()
	}
	s.comesBackFromArchive()
	s.lead(s.member("gamma"))
	s.appliesMerge(len(s.members) + 1)
	s.survivesHostLoss(s.member("gamma"))
	s.keepsStop()
	s.onCall.run("start", "-auto-approve", siteSuspect).ok()
	s.hasItsDisk(siteSuspect)
	s.isQuiet()
	s.recoversLostEntries()
}

// settleIn waits for the first commit's guests, and adds the tenant and the person on call.
func (s *site) settleIn() {
	s.t.Helper()
	for _, guest := range []string{siteDB, siteSuspect} {
		s.runs(guest, "")
		s.markers[guest] = s.marker(guest)
	}
	s.admitColleagues()
	s.tenant.apply()
	s.markers[siteCart] = s.tenant.marker(siteCart)
	for _, h := range s.lab.Hosts {
		s.shows(h.Name, "up", "works")
	}
	s.isQuiet()
}

func (s *site) admitColleagues() {
	s.t.Helper()
	s.onCall = s.colleague("-name", "olga", "-role", "operator")
	s.tenant = s.colleague("-name", "shop", "-role", "operator", "-stack", "shop")
	s.tenant.write("shop.np.hcl", siteTenant)
}

// hasItsDisk waits until a guest has booted, and fails the test unless it finds the marker that it had at first.
func (s *site) hasItsDisk(guest string) {
	s.t.Helper()
	who := s.fleet
	if guest == siteCart {
		who = s.tenant
	}
	if marker := who.marker(guest); marker != s.markers[guest] {
		s.t.Errorf("the disk of %s has %s, and had %s", guest, marker, s.markers[guest])
	}
}

// appliesMerge adds the n-th web guest, by a commit that changes only the module.
func (s *site) appliesMerge(n int) {
	s.t.Helper()
	s.mergeWebGuests(n + 1)
	s.runs(siteWeb(n), "")
}

func (s *site) restartsCrashedGuest() {
	s.t.Helper()
	in := s.instance(siteCart)
	s.lab.Virsh(in.HostName, "destroy", in.Domain)
	s.fleet.until(func() bool { return slices.Contains(s.domains(), in.HostName+" running "+in.Domain) })
	s.hasItsDisk(siteCart)
}

// backsUp makes a backup, and verifies it together with those of earlier leaders.
func (s *site) backsUp() {
	s.t.Helper()
	s.retry(time.Second, func() error { return s.run("backup", "-auto-approve", siteDB).err() })
	s.run("backup", "verify", siteDB).ok()
}

// survivesHostLoss pulls the cable of the database's host. The leader has to fence it, say so, and restart its guests.
func (s *site) survivesHostLoss(leader *member) {
	s.t.Helper()
	host := s.instance(siteDB).HostName
	s.lab.Cut(host)
	s.hears(siteNotice{Member: leader.name, Kind: "fencing", Status: "event", Subject: "host." + host, Stage: "fenced"})
	for _, guest := range []string{siteDB, siteCart} {
		s.runs(guest, host)
		s.hasItsDisk(guest)
	}
	s.lab.Join(host)
	s.run("unfence", "-auto-approve", host).ok()
	s.isQuiet()
}

// keepsStop fails the test unless the guest that was stopped on call is off, and the reason is shown.
func (s *site) keepsStop() {
	s.t.Helper()
	domain := s.instance(siteSuspect).Domain
	if slices.ContainsFunc(s.domains(), func(d string) bool { return strings.HasSuffix(d, " running "+domain) }) {
		s.t.Fatalf("%s runs again", siteSuspect)
	}
	s.onCall.run("status").ok().says("olga", "it sends spam")
	s.checkout().run("plan").ok().says("olga", "it sends spam")
}

// checkout returns the commands of an admin in the fleet's folder.
func (s *site) checkout() *fleet {
	f := s.fleet.in(s.t)
	f.dir, f.env = filepath.Join(s.root, "checkout", "prod"), []string{
		"NOVAPLAN_ADDR=https://" + s.members[0].machine.Address + ":" + apiPort,
		"NOVAPLAN_VAR_bmc_password=" + labtest.BMCPassword,
	}
	return f
}

// comesBackFromArchive loses all servers and their files, except an archive and the key. The archive is outdated: a
// guest was added since, and another stopped. No guest may be touched until somebody has decided.
func (s *site) comesBackFromArchive() {
	s.t.Helper()
	archive, key := s.keepNextArchive(), filepath.Join(s.root, "secrets.key")
	s.shell(`cp "$0" "$1"`, filepath.Join(filepath.Dir(s.members[0].config), "secrets.key"), key)
	s.appliesMerge(len(s.members))
	s.onCall.run("stop", "-auto-approve", "-reason", "after the archive", siteWeb(0)).ok()
	s.isQuiet()
	before := s.processes()
	for _, m := range s.members {
		s.kill(m)
		s.must(os.RemoveAll(filepath.Dir(m.config)))
	}
	s.must(os.Remove(filepath.Join(s.root, "pager.url")))

	s.found(fmt.Sprintf("backup_dir = \"%s/backups\"\n", s.root), "-from", archive, "-key", key)
	s.admitColleagues()
	s.run("status", "-all").ok().says("takeover")
	s.checkout().run("takeover", "-auto-approve").ok()
	s.await("the branch's plan, which would start a guest, waits", func(all *wire.Status) error {
		if !slices.ContainsFunc(all.Attention, func(a wire.Attention) bool { return a.Kind == "plan_waiting" }) {
			return fmt.Errorf("no plan waits")
		}
		return nil
	})
	s.run("status").ok().says("may have been stopped on purpose").neverSays("terminate")
	s.run("backup", "scan", "-auto-approve", "daily").ok()
	s.tenant.apply()
	same(s.fleet, "guests", s.processes(), before)

	plan := regexp.MustCompile(`novaplan approve (\w+)`).FindStringSubmatch(s.run("status").stdout)[1]
	s.run("approve", "-auto-approve", plan).ok()
	s.runs(siteWeb(0), "")
	s.isQuiet()
	now := s.processes()
	for _, guest := range before {
		if !slices.Contains(now, guest) {
			s.t.Errorf("%s has ended; the hosts run %q", guest, now)
		}
	}
}

// keepNextArchive waits for the next scheduled archive of a server that has joined, and returns a copy.
func (s *site) keepNextArchive() string {
	s.t.Helper()
	newest := func() string {
		all, err := filepath.Glob(filepath.Join(s.root, "archives", "*-gamma-*.snapshot"))
		s.must(err)
		return slices.Max(append(all, ""))
	}
	old, kept := newest(), filepath.Join(s.root, "kept.snapshot")
	s.token("-name", "unused", "-role", "viewer") // The record changes.
	s.fleet.until(func() bool { return newest() != old })
	s.must(os.Link(newest(), kept))
	return kept
}

// processes lists the running guests with their hosts and libvirt's IDs, which change with each start.
func (s *site) processes() []string {
	s.t.Helper()
	var all []string
	for _, h := range s.lab.Hosts {
		for line := range strings.Lines(s.lab.Virsh(h.Name, "list")) {
			if words := strings.Fields(line); len(words) > 2 {
				all = append(all, h.Name+" "+strings.Join(words, " "))
			}
		}
	}
	return all
}
