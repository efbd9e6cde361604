//go:build lab

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
)

// member is a server on a machine of its own.
type member struct {
	name    string
	machine labtest.Machine
	disk    *labtest.Disk // holds its data; nil for an ordinary directory
	config  string
	program string         // "" for the one under test
	env     []string       // extra environment
	log     string         // path
	api     *client.Client // connects only to this member
	process *exec.Cmd      // nil while stopped
}

// trio is a fleet managed by three servers. Commands run on a separate machine that reaches all three.
type trio struct {
	*fleet
	members []*member
	desk    labtest.Machine
	caCert  string         // path
	api     *client.Client // connects to any available member
	witness *witness
	steady  map[string]labtest.Tick // guests that nothing may ever interrupt
}

const apiPort = "8440"

// newTrio brings up a lab with three servers in it, gamma's data on a disk of its own, and waits until one leads.
func newTrio(t *testing.T, instances string) *trio {
	t.Helper()
	return serveByTrio(newFleet(t, instances))
}

// serveByTrio gives a fleet three servers, with timeouts that a busy machine meets.
func serveByTrio(f *fleet) *trio {
	f.t.Helper()
	return serveWithTimeouts(f, "wan")
}

func serveWithTimeouts(f *fleet, timeouts string) *trio {
	t := f.t
	t.Helper()
	c := &trio{fleet: f, desk: f.lab.Machine("desk", 210)}
	f.via, f.served = c.desk.CommandPrefix(), true
	certs := t.TempDir()
	c.caCert = certs + "/ca.pem"
	f.run("tls", "ca", "create", "-fleet", "e2e", "-dir", certs).ok()
	f.run("tls", "cert", "create", "-client", "alice", "-role", "admin", "-dir", certs).ok()
	f.run("server", "key", "-out", certs+"/secrets.key").ok()
	f.must(os.Mkdir(certs+"/backups", 0o700))
	var addresses []string
	for i, name := range []string{"alpha", "beta", "gamma"} {
		m := &member{name: name, machine: f.lab.Machine(name, 201+i), program: f.program}
		f.run("tls", "cert", "create", "-server", name, "-ip", m.machine.Address, "-dir", certs).ok()
		c.members = append(c.members, m)
		addresses = append(addresses, m.machine.Address+":"+apiPort)
	}
	remote := client.Remote{
		CACert: certs + "/ca.pem", ClientCert: certs + "/client-alice.pem", ClientKey: certs + "/client-alice-key.pem",
		Dial: c.desk.Dial,
	}
	open := func(addresses ...string) *client.Client {
		remote.Addresses = addresses
		api, err := remote.Open()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(api.Close)
		return api
	}
	c.members[2].disk = f.lab.Disk(256)
	for i, m := range c.members {
		m.configure(t, certs, addresses, timeouts)
		m.api = open(addresses[i])
	}
	c.api = open(addresses...)
	f.env = []string{
		"NOVAPLAN_ADDR=" + strings.Join(addresses, ","), "NOVAPLAN_CACERT=" + remote.CACert,
		"NOVAPLAN_CLIENT_CERT=" + remote.ClientCert, "NOVAPLAN_CLIENT_KEY=" + remote.ClientKey,
	}
	for _, m := range c.members {
		c.start(m)
	}
	t.Cleanup(c.end)
	c.healthy()
	c.witness = watch(t, f.lab)
	return c
}

// configure writes a member's configuration.
func (m *member) configure(t *testing.T, certs string, addresses []string, timeouts string) {
	t.Helper()
	data := filepath.Join(t.TempDir(), "data")
	if m.disk != nil {
		data = filepath.Join(m.disk.Path, "data")
	}
	m.config, m.log = filepath.Join(t.TempDir(), "server.hcl"), filepath.Join(t.TempDir(), m.name+".log")
	text := fmt.Sprintf(`
data_dir         = %q
fleet            = "e2e"
address          = "%s:%s"
bootstrap_expect = 3
retry_join       = ["%s"]
secrets_key      = %q
backup_dir       = %q
timeouts         = %q
tls {
  ca   = %q
  cert = %q
  key  = %q
}
`, data, m.machine.Address, apiPort, strings.Join(addresses, `", "`), certs+"/secrets.key", certs+"/backups",
		timeouts, certs+"/ca.pem", fmt.Sprintf("%s/server-%s.pem", certs, m.name),
		fmt.Sprintf("%s/server-%s-key.pem", certs, m.name))
	if err := os.WriteFile(m.config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// start starts a member's process on its machine.
func (c *trio) start(m *member) {
	c.t.Helper()
	b, err := build()
	if err != nil {
		c.t.Fatal(err)
	}
	log, err := os.OpenFile(m.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		c.t.Fatal(err)
	}
	defer log.Close()
	line := m.machine.CommandPrefix()
	if m.disk != nil {
		line = m.disk.CommandPrefix(m.machine)
	}
	line = append(line, cmp.Or(m.program, b.path), "server", "-config", m.config)
	m.process = exec.Command(line[0], line[1:]...)
	m.process.Dir = c.dir
	m.process.Env = append(os.Environ(), "XDG_CONFIG_HOME="+c.config, "XDG_CACHE_HOME="+filepath.Join(b.dir, "cache"),
		"PATH="+c.lab.SSHPath())
	m.process.Env = append(m.process.Env, m.env...)
	m.process.Stderr = log
	if err := start(m.process); err != nil {
		c.t.Fatal(err)
	}
}

// restart stops a member as systemd does, and waits until it is healthy again.
func (c *trio) restart(m *member, meanwhile func()) {
	c.t.Helper()
	c.signal(m, syscall.SIGTERM)
	c.must(m.process.Wait())
	m.process = nil
	meanwhile()
	c.start(m)
	c.healthy()
}

// kill kills a member's process with SIGKILL.
func (c *trio) kill(m *member) {
	c.t.Helper()
	c.signal(m, syscall.SIGKILL)
	_ = m.process.Wait()
	m.process = nil
}

func (c *trio) signal(m *member, s syscall.Signal) {
	c.t.Helper()
	if err := m.process.Process.Signal(s); err != nil {
		c.t.Fatalf("signal %v to %s: %v", s, m.name, err)
	}
}

// end stops all members and prints their logs if needed.
func (c *trio) end() {
	for _, m := range c.members {
		if m.process != nil {
			_ = m.process.Process.Kill()
			_ = m.process.Wait()
		}
		if text, err := os.ReadFile(m.log); err == nil && (c.t.Failed() || os.Getenv("NOVAPLAN_TEST_LOG") != "") {
			c.t.Logf("the log of %s:\n%s", m.name, text)
		}
	}
}

// in returns the trio for a subtest.
func (c *trio) in(t *testing.T) *trio {
	sub := *c
	sub.fleet = c.fleet.in(t)
	return &sub
}

// until polls until the servers satisfy a condition.
func (c *trio) until(what string, so func(context.Context) error) {
	c.t.Helper()
	c.retry(50*time.Millisecond, func() error {
		ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Second)
		defer cancel()
		if err := so(ctx); err != nil {
			return fmt.Errorf("not so after %v: %s: %w", patience, what, err)
		}
		return nil
	})
}

// healthy waits until all three vote, are healthy and have the whole record.
func (c *trio) healthy() {
	c.t.Helper()
	c.until("all members are healthy", func(ctx context.Context) error {
		got, err := c.api.Members(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(got.Members, func(m wire.Member) bool { return m.Leader })
		if i < 0 || len(got.Members) != len(c.members) {
			return fmt.Errorf("members: %+v", got.Members)
		}
		for _, m := range got.Members {
			if !m.Healthy || !m.Voter || m.Applied+10 < got.Members[i].Applied {
				return fmt.Errorf("%s: %+v", m.ID, m)
			}
		}
		return nil
	})
}

var errNoLeader = errors.New("nobody leads")

// leaderBy returns the leader according to the members that api reaches.
func (c *trio) leaderBy(ctx context.Context, api *client.Client) (*member, error) {
	got, err := api.Members(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range got.Members {
		if m.Leader {
			return c.member(m.ID), nil
		}
	}
	return nil, errNoLeader
}

// leader waits for a leader and returns it.
func (c *trio) leader() *member {
	c.t.Helper()
	var leads *member
	c.until("somebody leads", func(ctx context.Context) (err error) {
		leads, err = c.leaderBy(ctx, c.api)
		return err
	})
	return leads
}

func (c *trio) member(name string) *member {
	c.t.Helper()
	i := slices.IndexFunc(c.members, func(m *member) bool { return m.name == name })
	if i < 0 {
		c.t.Fatalf("no member is called %q", name)
	}
	return c.members[i]
}

// others returns all members except one, and their addresses.
func (c *trio) others(than *member) (others []*member, addresses []string) {
	for _, m := range c.members {
		if m != than {
			others, addresses = append(others, m), append(addresses, m.machine.Address)
		}
	}
	return others, addresses
}

// lead makes a member the leader.
func (c *trio) lead(m *member) {
	c.t.Helper()
	c.until(m.name+" leads", func(ctx context.Context) error {
		now, err := c.leaderBy(ctx, c.api)
		if err != nil || now == m {
			return err
		}
		if err := c.api.TransferLeadership(ctx, m.name); err != nil {
			return err
		}
		return fmt.Errorf("%s led", now.name)
	})
}
