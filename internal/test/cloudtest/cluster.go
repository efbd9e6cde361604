// Package cloudtest runs a cluster of three novaplan servers for tests, above all those of other people's clients: the
// real program, with TLS and a secrets key, on simulated hosts. Begin at [Shared].
package cloudtest

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// Fleet is the spec of the host stack that a cluster begins with.
//
//go:embed testdata/fleet.np.hcl
var Fleet string

var members = []string{"alpha", "beta", "gamma"}

// Cluster is three servers, which are called alpha, beta and gamma.
type Cluster struct {
	Dir    string   // has the certificates, the servers' folders and logs, and the host stack in fleet/
	URLs   []string // of the servers, without a path
	CACert string   // the file that clients must trust
	HTTP   *http.Client
	// ServerBinary is the novaplan that StartServer runs. A test of an upgrade changes it between two starts.
	ServerBinary string

	binary  string
	faults  string
	servers []*exec.Cmd
}

var shared struct {
	once    sync.Once
	cluster *Cluster
	err     error
}

// Shared returns the cluster that all tests of the package use, each with projects of its own. They must leave the
// host stack as they find it. The package's TestMain must call Main.
func Shared(t testing.TB) *Cluster {
	t.Helper()
	tier.Require(t, tier.CI, "real servers")
	shared.once.Do(func() { shared.cluster, shared.err = start(Fleet) })
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	return shared.cluster
}

// Main runs the tests and ends the shared cluster.
func Main(m *testing.M) int {
	// The tests mostly wait, so run more of them in parallel. The -parallel flag overrides this.
	if err := flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	code := m.Run()
	if shared.cluster != nil {
		shared.cluster.stop()
	}
	return code
}

// Start returns a running cluster for one test, with the given host stack.
func Start(t testing.TB, fleet string) *Cluster {
	t.Helper()
	tier.Require(t, tier.CI, "real servers")
	c, err := start(fleet)
	return keepForTest(t, c, err)
}

// New returns a cluster for one test that has no host stack, and whose servers the test starts. binary is the novaplan
// to run.
func New(t testing.TB, binary string) *Cluster {
	t.Helper()
	tier.Require(t, tier.CI, "real servers")
	c, err := create(binary)
	return keepForTest(t, c, err)
}

// keepForTest ends a cluster with its test, and shows the servers' logs if that has failed. err is the error of making
// the cluster, and c may be nil if there is one.
func keepForTest(t testing.TB, c *Cluster, err error) *Cluster {
	t.Helper()
	if c != nil {
		t.Cleanup(func() {
			for _, name := range members {
				if log, err := os.ReadFile(filepath.Join(c.Dir, name+".log")); err == nil && t.Failed() {
					t.Logf("the log of %s:\n%s", name, log)
				}
			}
			c.stop()
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func create(binary string) (*Cluster, error) {
	dir, err := os.MkdirTemp("", "cloud")
	if err != nil {
		return nil, err
	}
	c := &Cluster{
		Dir: dir, CACert: filepath.Join(dir, "ca.pem"), ServerBinary: binary, binary: binary,
		servers: make([]*exec.Cmd, len(members)),
	}
	return c, c.configure()
}

func start(fleet string) (*Cluster, error) {
	binary, err := tooltest.Binary()
	if err != nil {
		return nil, err
	}
	c, err := create(binary)
	if err != nil {
		return c, err
	}
	if err := c.StartServers(); err != nil {
		return c, err
	}
	if err := poll(func() error {
		out, err := c.Try("operator", "raft", "list-peers")
		if err == nil && strings.Count(out, " voter ") != 2 {
			return errors.New(out)
		}
		return err
	}); err != nil {
		return c, err
	}
	_, err = c.TryApply("fleet", fleet)
	return c, err
}

// configure writes the certificates, the key and the servers' configurations.
func (c *Cluster) configure() error {
	commands := []string{"tls ca create", "tls cert create -client root -role admin", "server key -out secrets.key"}
	var addresses []string
	for _, name := range members {
		commands = append(commands, "tls cert create -server "+name)
		addresses = append(addresses, tooltest.ReserveAddress())
	}
	for _, line := range commands {
		if _, err := c.Try(strings.Fields(line)...); err != nil {
			return err
		}
	}
	for i, name := range members {
		text := fmt.Sprintf(serverConfig, name, addresses[i], strings.Join(addresses, `", "`))
		if err := os.WriteFile(filepath.Join(c.Dir, name+".hcl"), []byte(text), 0o600); err != nil {
			return err
		}
		c.URLs = append(c.URLs, "https://"+addresses[i])
	}
	ca, err := os.ReadFile(c.CACert)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	c.HTTP = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}, Timeout: patience}
	return err
}

const serverConfig = `name = %[1]q
mode = "sim"
data_dir = %[1]q
sim_dir = "hosts"
address = %[2]q
timeouts = "wan" # A busy machine must not cause elections.
bootstrap_expect = 3
retry_join = ["%[3]s"]
secrets_key = "secrets.key"
tls {
  ca = "ca.pem"
  cert = "server-%[1]s.pem"
  key = "server-%[1]s-key.pem"
}
`

// StartServers starts all servers, and doesn't wait for a leader.
func (c *Cluster) StartServers() error {
	for i := range members {
		if err := c.StartServer(i); err != nil {
			return err
		}
	}
	return nil
}

// StartServer starts the server with an index, for the first time or after it has ended.
func (c *Cluster) StartServer(i int) error {
	log, err := os.OpenFile(filepath.Join(c.Dir, members[i]+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	server := exec.Command(c.ServerBinary, "server", "-config", members[i]+".hcl")
	server.Dir, server.Stderr, server.Env = c.Dir, log, []string{"HOME=" + c.Dir, "NOVAPLAN_SIM_FAULTS=" + c.faults}
	endWithParent(server)
	c.servers[i] = server
	return server.Start()
}

// KillServer ends a server as a power cut would.
func (c *Cluster) KillServer(i int) {
	if s := c.servers[i]; s != nil && s.Process != nil {
		_ = s.Process.Kill()
		_ = s.Wait()
	}
	c.servers[i] = nil
}

// RestartWithFaults restarts all servers, with faults of their simulated hosts in the language of package sim.
func (c *Cluster) RestartWithFaults(t testing.TB, faults string) {
	t.Helper()
	c.faults = faults
	for i := range c.servers {
		c.KillServer(i)
	}
	if err := c.StartServers(); err != nil {
		t.Fatal(err)
	}
	for _, url := range c.URLs {
		Eventually(t, func() error {
			ask := c.Command("capacity")
			ask.Env = append(ask.Env, "NOVAPLAN_ADDR="+url)
			_, err := output(ask)
			return err
		})
	}
}

// OnHosts executes a line of package sim's fault language that holds, awaits or releases calls to the simulated hosts.
func (c *Cluster) OnHosts(t testing.TB, line string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := sim.DoIn(ctx, filepath.Join(c.Dir, "hosts"), line); err != nil {
		t.Fatal(err)
	}
}

func (c *Cluster) stop() {
	for i := range c.servers {
		c.KillServer(i)
	}
	if os.Getenv("NOVAPLAN_TEST_KEEP") == "" {
		_ = os.RemoveAll(c.Dir)
	}
}

// Leader returns the index of the server that leads.
func (c *Cluster) Leader(t testing.TB) (at int) {
	t.Helper()
	Eventually(t, func() error {
		out, err := c.Try("operator", "raft", "list-peers")
		for line := range strings.Lines(out) {
			for i, name := range members {
				if strings.HasPrefix(line, name) && strings.Contains(line, "leader") && c.servers[i] != nil {
					at = i
					return nil
				}
			}
		}
		return errors.Join(err, errors.New("nobody leads: "+out))
	})
	return at
}

// URL returns the address of a server that doesn't lead, so that requests are forwarded.
func (c *Cluster) URL(t testing.TB) string {
	t.Helper()
	return c.URLs[(c.Leader(t)+1)%len(c.URLs)]
}

// Command returns novaplan with arguments, to run in Dir as an admin of the cluster.
func (c *Cluster) Command(args ...string) *exec.Cmd {
	cmd := exec.Command(c.binary, args...)
	cmd.Dir = c.Dir
	cmd.Env = []string{
		"HOME=" + c.Dir, "PATH=" + os.Getenv("PATH"), "NOVAPLAN_ADDR=" + strings.Join(c.URLs, ","),
		"NOVAPLAN_CACERT=" + c.CACert, "NOVAPLAN_CLIENT_CERT=" + filepath.Join(c.Dir, "client-root.pem"),
		"NOVAPLAN_CLIENT_KEY=" + filepath.Join(c.Dir, "client-root-key.pem"),
	}
	endWithParent(cmd)
	return cmd
}

// Try runs Command and returns its standard output.
func (c *Cluster) Try(args ...string) (string, error) { return output(c.Command(args...)) }

// Run is Try for a command that must succeed.
func (c *Cluster) Run(t testing.TB, args ...string) string {
	t.Helper()
	out, err := c.Try(args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TryApply writes a spec into a folder below Dir, and applies it.
func (c *Cluster) TryApply(folder, text string) (string, error) {
	dir := filepath.Join(c.Dir, folder)
	if err := errors.Join(
		os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "main.np.hcl"), []byte(text), 0o600),
	); err != nil {
		return "", err
	}
	return c.Try("apply", "-auto-approve", folder)
}

// Apply is TryApply for a spec that must be applied.
func (c *Cluster) Apply(t testing.TB, folder, text string) string {
	t.Helper()
	out, err := c.TryApply(folder, text)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// output runs a command. Its error has all that the command wrote.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, out, &stderr)
	}
	return string(out), err
}

// patience is how long anything may take on a busy machine.
const patience = 90 * time.Second

// Eventually calls try until it returns nil, and ends the test with the last error if that takes too long.
func Eventually(t testing.TB, try func() error) {
	t.Helper()
	if err := poll(try); err != nil {
		t.Fatal(err)
	}
}

func poll(try func() error) error { return tooltest.Retry(25*time.Millisecond, patience, try) }
