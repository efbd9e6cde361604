//go:build lab

package e2e

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
)

// site is a fleet that is set up as the manual recommends. To add a feature, switch it on in these files or in
// siteSettings, and check it in a step of TestUnattendedSite.
type site struct {
	*guarded
	root   string // has the repository, its checkout, the backups and the archives
	intra  string // the URL of the site's own web server, which has the image and receives the notices
	onCall *fleet // an operator's commands, without a checkout or secrets
	tenant *fleet // the commands of the team "shop", in its folder

	mu      sync.Mutex
	notices []siteNotice // since the last call of hears
	told    []toldNotice // all of them

	isChatGone atomic.Bool // the second receiver answers 404
}

// siteNotice is a notice that the receiver has got, and the member that sent it.
type siteNotice struct{ Member, Kind, Status, Subject, Stage string }

type toldNotice struct {
	siteNotice
	Severity, Text string
}

const (
	// siteSettings is all that is added to server.hcl, and only on the first server.
	siteSettings = `
backup_dir = "%[1]s/backups"
repository {
  url      = "%[1]s/origin"
  path     = "prod"
  interval = "1s"
}
notify "pager" {
  webhook { url_file = "%[1]s/pager.url" }
}
archive {
  dir      = "%[1]s/archives"
  interval = "5s"
}
`
	siteBase = `
novaplan { fleet = "e2e" }

variable "bmc_password" {
  type      = string
  sensitive = true
}

fencing {
  enabled    = true
  patience   = "10s"
  quiet_time = "5s"
}

pool "shared" {
  path   = "/srv/shared"
  shared = true
}

image "os" {
  source   = "%s/os.qcow2"
  checksum = "sha256:%x"
}

flavor "tiny" {
  vcpus = 1
  ram   = "128MiB"
  disk  = "128MiB"
}

quota "shop" { instances = 1 }

instance "db" {
  flavor           = flavor.tiny
  image            = image.os
  pool             = pool.shared
  shutdown_timeout = "1s"
  backup {
    interval = "24h"
    folder   = "daily"
  }
}

instance "suspect" {
  flavor           = flavor.tiny
  image            = image.os
  pool             = pool.shared
  shutdown_timeout = "1s"
}

module "web" {
  source = "../modules/web"
  flavor = flavor.tiny
  image  = image.os
  pool   = pool.shared
}
`
	siteHost = `host %q {
  uri = %q
  %s
}
`
	siteModule = `
variable "flavor" {}
variable "image" {}
variable "pool" {}

instance "vm" {
  count            = %d
  flavor           = var.flavor
  image            = var.image
  pool             = var.pool
  shutdown_timeout = "1s"
}
`
	siteTenant = `
novaplan { stack = "shop" }
instance "cart" {
  flavor           = flavor.tiny
  image            = image.os
  pool             = pool.shared
  shutdown_timeout = "1s"
}
`
)

// newEmptySite prepares the machines of three servers, and an empty repository.
func newEmptySite(t *testing.T, lab *labtest.Lab) *site {
	f := &fleet{t: t, lab: lab, image: lab.CounterImage()}
	c := &trio{fleet: f, desk: f.lab.Machine("desk", 210), witness: watch(t, f.lab)}
	s := &site{guarded: &guarded{c, map[string]string{}}, root: t.TempDir()}
	f.dir, f.via, f.served = t.TempDir(), c.desk.CommandPrefix(), true
	for i, name := range []string{"alpha", "beta", "gamma"} {
		c.members = append(c.members, &member{
			name: name, machine: f.lab.Machine(name, 201+i), log: filepath.Join(s.root, name+".log"),
			env: []string{"NOVAPLAN_VAR_bmc_password=" + labtest.BMCPassword},
		})
	}
	t.Cleanup(c.end)
	s.serveIntranet()
	s.put("pager.url", s.intra+"/pager/secret-part\n")
	s.shell(`cd "$0" && mkdir -p backups/daily && git init -q --bare -b main origin && git clone -q origin checkout`, s.root)
	return s
}

// newSite starts three hosts and three servers, and pushes the first commit.
func newSite(t *testing.T) *site {
	s := newEmptySite(t, labtest.Up(t, 3))
	f := s.fleet
	image, err := os.ReadFile(f.image)
	f.must(err)
	text := fmt.Sprintf(siteBase, s.intra, sha256.Sum256(image))
	for _, h := range f.lab.Hosts {
		fence := strings.Replace(f.lab.FenceBlock(h.Name), `"`+labtest.BMCPassword+`"`, "var.bmc_password", 1)
		text += fmt.Sprintf(siteHost, h.Name, h.SSHURI(), fence)
	}
	s.put("checkout/prod/site.np.hcl", text)
	s.mergeWebGuests(0)
	s.found(fmt.Sprintf(siteSettings, s.root))
	return s
}

// put writes a file below the site's root.
func (s *site) put(name, text string) {
	s.t.Helper()
	path := filepath.Join(s.root, name)
	s.must(os.MkdirAll(filepath.Dir(path), 0o700))
	s.must(os.WriteFile(path, []byte(text), 0o600))
}

// mergeWebGuests pushes a commit that sets the number of guests in the shared module.
func (s *site) mergeWebGuests(count int) {
	s.t.Helper()
	s.put("checkout/modules/web/web.np.hcl", fmt.Sprintf(siteModule, count))
	s.push(fmt.Sprintf("Run %d web guests", count))
}

// push commits the checkout, and pushes it.
func (s *site) push(message string) {
	s.t.Helper()
	s.shell(`cd "$0/checkout" && git add -A && git -c user.name=ann -c user.email=ann@example.org commit -qm "$1" &&
git push -q origin HEAD:main`, s.root, message)
}

// serveIntranet serves the image and receives notices, on the lab's own network.
func (s *site) serveIntranet() {
	listener, err := net.Listen("tcp", s.lab.Gateway+":0")
	s.must(err)
	routes := http.NewServeMux()
	routes.HandleFunc("GET /os.qcow2", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, s.image) })
	linux := s.lab.GuestImage()
	routes.HandleFunc("GET /linux.qcow2", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, linux) })
	routes.HandleFunc("POST /pager/secret-part", func(_ http.ResponseWriter, r *http.Request) {
		var message struct {
			Member  string
			Notices []toldNotice
		}
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
			return // The sender was killed.
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, n := range message.Notices {
			n.Member = message.Member
			s.notices, s.told = append(s.notices, n.siteNotice), append(s.told, n)
		}
	})
	routes.HandleFunc("POST /chat", func(w http.ResponseWriter, r *http.Request) {
		if s.isChatGone.Load() {
			http.NotFound(w, r)
		}
	})
	server := &http.Server{Handler: routes}
	go func() { _ = server.Serve(listener) }()
	s.t.Cleanup(func() { _ = server.Close() })
	s.intra = "http://" + listener.Addr().String()
}

// found makes the three servers with init and join, each in a new folder, and logs in. The first server's file gets
// these settings, and its init these flags.
func (s *site) found(settings string, flags ...string) {
	s.t.Helper()
	var lines struct {
		Join  []string `json:"join_tokens"`
		Login string   `json:"login_token"`
	}
	var addresses []string
	for i, m := range s.members {
		on, dir, address := *s.fleet, s.t.TempDir(), m.machine.Address+":"+apiPort
		on.via, m.config, addresses = m.machine.CommandPrefix(), filepath.Join(dir, "server.hcl"), append(addresses, address)
		place := []string{"-dir", dir, "-name", m.name, "-address", address}
		if i == 0 {
			s.must(os.WriteFile(m.config, []byte("timeouts = \"wan\"\n"+settings), 0o600))
			args := slices.Concat([]string{"server", "init", "-fleet", "e2e", "-json"}, place, flags)
			decode(s.t, on.run(args...).ok().stdout, &lines)
			s.caCert = filepath.Join(dir, "ca.pem")
		} else {
			on.run(append([]string{"server", "join", lines.Join[i-1]}, place...)...).ok()
		}
		s.start(m)
		if i == 0 {
			s.config = s.t.TempDir()
			s.retry(time.Second, func() error { return s.run("login", lines.Login).err() })
		}
	}
	api, err := client.Remote{
		Addresses: addresses, CACert: s.caCert, Token: s.token("-name", "test", "-role", "admin"), Dial: s.desk.Dial,
	}.Open()
	s.must(err)
	s.t.Cleanup(api.Close)
	s.api = api
	s.healthy()
}

func (s *site) token(flags ...string) string {
	s.t.Helper()
	var token struct{ Secret string }
	decode(s.t, s.run(append([]string{"token", "create", "-json"}, flags...)...).ok().stdout, &token)
	return token.Secret
}

// colleague returns the commands of somebody who has a new token and an empty folder.
func (s *site) colleague(flags ...string) *fleet {
	s.t.Helper()
	var addresses []string
	for _, m := range s.members {
		addresses = append(addresses, m.machine.Address+":"+apiPort)
	}
	f := s.fleet.in(s.t)
	f.dir, f.config = s.t.TempDir(), s.t.TempDir()
	f.env = []string{
		"NOVAPLAN_ADDR=" + strings.Join(addresses, ","), "NOVAPLAN_CACERT=" + s.caCert,
		"NOVAPLAN_TOKEN=" + s.token(flags...),
	}
	return f
}

// instance returns the status of a guest of any stack.
func (s *site) instance(address string) wire.Instance {
	s.t.Helper()
	var all wire.Status
	decode(s.t, s.run("status", "-all", "-o", "json").ok().stdout, &all)
	return s.instanceIn(&all, address)
}

// await polls the status of all stacks until it satisfies a condition.
func (s *site) await(what string, so func(*wire.Status) error) {
	s.t.Helper()
	s.retry(500*time.Millisecond, func() error {
		var all wire.Status
		r := s.run("status", "-all", "-o", "json")
		if r.code != 0 {
			return r.err()
		}
		decode(s.t, r.stdout, &all)
		if err := so(&all); err != nil {
			return fmt.Errorf("not so: %s: %w\nneeds attention: %+v", what, err, all.Attention)
		}
		return nil
	})
	s.t.Log(time.Now().Format(time.TimeOnly), what)
}

// runs waits until a guest runs, on another host than the given one.
func (s *site) runs(address, notOn string) {
	s.t.Helper()
	s.await(address+" runs", func(all *wire.Status) error {
		i := slices.IndexFunc(all.Instances, func(in wire.Instance) bool { return in.Address == address })
		if i < 0 {
			return fmt.Errorf("there is no such guest")
		}
		if in := all.Instances[i]; in.State != "running" || in.HostName == notOn {
			return fmt.Errorf("it is %s on %s", in.State, in.HostName)
		}
		return nil
	})
}

// isQuiet waits until no operation is open, and nothing needs attention.
func (s *site) isQuiet() {
	s.t.Helper()
	s.await("the site is quiet", func(all *wire.Status) error {
		if len(all.Pending) > 0 {
			return fmt.Errorf("open operations: %+v", all.Pending)
		}
		if slices.ContainsFunc(all.Attention, func(a wire.Attention) bool { return a.Severity != wire.SeverityInfo }) {
			return fmt.Errorf("something needs attention")
		}
		return nil
	})
}

// hears waits until the receiver has got a notice since the last call.
func (s *site) hears(want siteNotice) {
	s.t.Helper()
	s.until(fmt.Sprintf("the receiver has %+v", want), func(context.Context) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !slices.Contains(s.notices, want) {
			return fmt.Errorf("it has %+v", s.notices)
		}
		s.notices = nil
		return nil
	})
}
