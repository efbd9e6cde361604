package setup_test

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/setup"
	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// site is a workstation's home, with a folder for each server.
type site struct {
	*testing.T
	dir, binary string
	addresses   map[string]string
	servers     map[string]*exec.Cmd
}

func newSite(t *testing.T) *site {
	t.Parallel()
	binary, err := tooltest.Binary()
	s := &site{T: t, dir: t.TempDir(), binary: binary, addresses: map[string]string{}, servers: map[string]*exec.Cmd{}}
	s.check(err)
	t.Cleanup(func() {
		for name := range s.servers {
			s.kill(name)
		}
		logs, _ := filepath.Glob(s.path("*.log"))
		for _, log := range logs {
			if t.Failed() {
				t.Logf("%s:\n%s", filepath.Base(log), s.read(filepath.Base(log)))
			}
		}
	})
	return s
}

func (s *site) check(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) read(name string) string {
	data, err := os.ReadFile(s.path(name))
	s.check(err)
	return string(data)
}

func (s *site) write(name, text string) {
	s.check(os.MkdirAll(filepath.Dir(s.path(name)), 0o700))
	s.check(os.WriteFile(s.path(name), []byte(text), 0o600))
}

func (s *site) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(context.WithoutCancel(s.Context()), s.binary, strings.Fields(line)...)
	cmd.Dir, cmd.Env = s.dir, []string{"HOME=" + s.dir, "PATH=" + os.Getenv("PATH")}
	return cmd
}

// run returns the standard output of a command that must succeed.
func (s *site) run(line string) string {
	s.Helper()
	cmd, messages := s.command(line), &strings.Builder{}
	cmd.Stderr = messages
	out, err := cmd.Output()
	if err != nil {
		s.Fatalf("novaplan %s: %v\n%s%s", line, err, out, messages)
	}
	return string(out)
}

func (s *site) refuses(line, why string) {
	s.Helper()
	if out, err := s.command(line).CombinedOutput(); err == nil || !strings.Contains(string(out), why) {
		s.Fatalf("novaplan %s: %v, want a refusal with %q:\n%s", line, err, why, out)
	}
}

func (s *site) await(what string, done func() bool) {
	s.Helper()
	if !tooltest.Until(200*time.Millisecond, 3*time.Minute, done) {
		s.Fatalf("waited in vain until %s", what)
	}
}

// awaitOutput repeats a command until it succeeds and prints a text. A busy machine may cause an election at any time.
func (s *site) awaitOutput(line, want string) (out string) {
	s.Helper()
	var err error
	defer func() {
		if s.Failed() {
			s.Logf("novaplan %s: %v\n%s", line, err, out)
		}
	}()
	s.await(line+" prints "+want, func() bool {
		var text []byte
		text, err = s.command(line).Output()
		out = string(text)
		return err == nil && strings.Contains(out, want)
	})
	return out
}

// as returns the flags that make a folder the server of its name.
func (s *site) as(name string) string {
	if s.addresses[name] == "" {
		s.addresses[name] = tooltest.ReserveAddress()
	}
	return " -dir " + name + " -name " + name + " -address " + s.addresses[name]
}

func (s *site) found(name, flags string) (founded setup.Founded) {
	s.Helper()
	s.check(json.Unmarshal([]byte(s.run("server init -json "+flags+s.as(name))), &founded))
	s.start(name)
	return founded
}

// foundForSeveral founds a cluster with timeouts that a busy machine meets. The servers that join inherit them.
func (s *site) foundForSeveral(name, flags string) setup.Founded {
	s.Helper()
	s.write(name+"/server.hcl", `timeouts = "wan"`+"\n")
	return s.found(name, flags)
}

func (s *site) join(name, token string) {
	s.Helper()
	s.run("server join " + token + s.as(name))
	s.start(name)
}

func (s *site) newToken(flags string) (token wire.JoinToken) {
	s.Helper()
	s.check(json.Unmarshal([]byte(s.awaitOutput("server token create -json "+flags, "secret")), &token))
	return token
}

func (s *site) start(name string) {
	log, err := os.OpenFile(s.path(name+".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	s.check(err)
	defer log.Close()
	cmd := s.command("server -config " + name + "/server.hcl")
	cmd.Stderr = log
	s.check(cmd.Start())
	s.servers[name] = cmd
}

func (s *site) kill(name string) {
	_ = s.servers[name].Process.Kill()
	_ = s.servers[name].Wait()
	delete(s.servers, name)
}

// awaitVoters waits until the servers of these names, which are in order, are the healthy voters.
func (s *site) awaitVoters(names ...string) {
	s.Helper()
	s.await("the healthy voters are "+strings.Join(names, ", "), func() bool {
		var known wire.Members
		out, _ := s.command("operator raft list-peers -json").Output()
		_ = json.Unmarshal(out, &known)
		var voters []string
		for _, m := range known.Members {
			if m.Voter && m.Healthy {
				voters = append(voters, m.ID)
			}
		}
		hasLeader := slices.ContainsFunc(known.Members, func(m wire.Member) bool { return m.Leader })
		return hasLeader && slices.Equal(slices.Sorted(slices.Values(voters)), names)
	})
}

func (s *site) certificate(name string) *x509.Certificate {
	certs, err := pki.ReadCertificates(s.path(name + "/data/tls/server.pem"))
	s.check(err)
	return certs[0]
}

// writeFleet writes a simulated fleet that has a secret.
func (s *site) writeFleet(count string) {
	s.write("fleet/fleet.np.hcl", `host "a" { uri = "sim://a" }
flavor "f" {
  vcpus = 1
  ram   = "1GiB"
  disk  = "5GiB"
}
image "i" { source = "https://images.invalid/i.qcow2" }
instance "web" {
  count     = `+count+`
  flavor    = flavor.f
  image     = image.i
  user_data = "#cloud-config\npassword: x\n"
}
`)
}
