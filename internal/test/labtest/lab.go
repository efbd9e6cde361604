//go:build linux

package labtest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// Dir holds the two paths of a folder: on the hosts and on this machine.
type Dir struct {
	Inside  string // path for libvirt, such as a pool's
	Outside string // path for this process
}

// Host is one libvirt host of a lab.
type Host struct {
	Name    string // kvm1, kvm2, ...; also its hostname
	URI     string // qemu+tcp://ADDRESS/system
	SSHName string // host name for the lab's ssh; see UseSSH
	Socket  string // path of libvirtd's socket on this machine; works while the network is cut
	Address string // IPv4, the same network as the guests'
	Netns   string // network namespace, for ip netns exec
	UUID    string // libvirt's host_uuid
	Local   Dir    // local storage, at the same path on each host
	Logs    Dir    // QEMU's logs and the serial logs

	MigrationAddress string // IPv4 in Lab.MigrationSubnet; empty without MigrationNet
	Config           Dir    // /etc/libvirt; qemu.local.conf and libvirtd.local.conf count from libvirtd's next start
	Certificates     Dir    // QEMU's; the folder is missing at first
}

// UnixURI returns the libvirt URI of the host's socket.
func (h Host) UnixURI() string { return "qemu+unix:///system?socket=" + h.Socket }

// SSHURI returns the host's URI over SSH, for tests that have called UseSSH.
func (h Host) SSHURI() string { return "qemu+ssh://root@" + h.SSHName + "/system" }

// Lab is a running lab, bound to one test.
type Lab struct {
	Name    string
	Hosts   []Host
	Gateway string // this machine's address in the lab, IPv4
	Subnet  string // IPv4 prefix; .100 to .199 are free for guests
	Shared  Dir    // storage all hosts share

	MigrationSubnet string // IPv4 prefix; empty without MigrationNet
	VirtType        string // the domain type with which guests boot: qemu, or kvm; see KVMIfUsable

	t testing.TB
}

// ErrNoHost means that the lab has no host of that name.
var ErrNoHost = errors.New("no such host in the lab")

// labCount counts this process's labs, so that each gets a name of its own.
var labCount atomic.Int64

// Up starts a lab with 1 to 80 hosts and stops it when the test ends. If the test is killed, a watchdog process stops
// the lab.
func Up(t testing.TB, hosts int, options ...Option) *Lab {
	t.Helper()
	requireTier(t, options...)
	name := newName()
	t.Cleanup(func() {
		if err := down(name); err != nil {
			t.Error(err)
		}
	})
	lab, err := up(t.Context(), name, hosts, options)
	if err != nil {
		t.Fatal(err)
	}
	lab.t = t
	lab.noteGuestsOnFailure()
	t.Cleanup(lab.logDeadDaemons)
	return lab
}

// logDeadDaemons gives a failed test the last output of each libvirtd that has ended, before the lab deletes it.
func (l *Lab) logDeadDaemons() {
	if !l.t.Failed() {
		return
	}
	for _, h := range l.Hosts {
		if conn, err := net.Dial("unix", h.Socket); err == nil {
			_ = conn.Close() // nothing was written
		} else if out, err := os.ReadFile(filepath.Join(h.Logs.Outside, "..", "libvirtd.out")); err == nil {
			l.t.Logf("libvirtd on %s has ended; its last output:\n%s", h.Name, out[max(0, len(out)-2000):])
		}
	}
}

// noteGuestsOnFailure allows make test to repeat the test, if it fails after it has started an emulated guest.
func (l *Lab) noteGuestsOnFailure() {
	began := time.Now()
	isNew := func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.ModTime().After(began)
	}
	hadGuests := func(h Host) bool {
		logs, _ := filepath.Glob(filepath.Join(h.Logs.Outside, "*.log")) // the pattern is valid
		return slices.ContainsFunc(logs, isNew)
	}
	l.t.Cleanup(func() {
		if l.t.Failed() && l.VirtType == "qemu" && slices.ContainsFunc(l.Hosts, hadGuests) {
			l.t.Log(tooltest.HadGuests)
		}
	})
}

func newName() string {
	return fmt.Sprintf("t%d-%d", os.Getpid(), labCount.Add(1))
}

func up(ctx context.Context, name string, hosts int, options []Option) (*Lab, error) {
	args := []string{
		"-name", name, "-n", strconv.Itoa(hosts), "-owner", strconv.Itoa(os.Getpid()), "-virt-type", "qemu", "-json",
	}
	out, err := runScript(ctx, "up", append(args, slices.Concat(options...)...)...)
	if err != nil {
		return nil, err
	}
	return parseStatus(out)
}

// down stops a lab. It uses its own context, because a test's context ends before its cleanup.
func down(name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err := runScript(ctx, "down", "-name", name)
	return err
}

// status is the output of `lab status -json`.
type status struct {
	Name    string `json:"name"`
	Subnet  string `json:"subnet"`
	Gateway string `json:"gateway"`
	Shared  Dir    `json:"shared"`
	Local   Dir    `json:"local"`
	Hosts   []struct {
		Name    string `json:"name"`
		URI     string `json:"uri"`
		Socket  string `json:"socket"`
		Address string `json:"address"`
		Netns   string `json:"netns"`
		UUID    string `json:"uuid"`
		Local   string `json:"local"`
		Log     string `json:"log"`
		Folder  string `json:"folder"`

		MigrationAddress string `json:"migration_address"`
	} `json:"hosts"`

	MigrationSubnet string `json:"migration_subnet"`
	VirtType        string `json:"virt_type"`
}

func parseStatus(out string) (*Lab, error) {
	var s status
	if err := json.Unmarshal([]byte(out), &s); err != nil {
		return nil, fmt.Errorf("lab status: %w in %q", err, out)
	}
	lab := &Lab{
		Name: s.Name, Gateway: s.Gateway, Subnet: s.Subnet, Shared: s.Shared,
		MigrationSubnet: s.MigrationSubnet, VirtType: s.VirtType,
	}
	for _, h := range s.Hosts {
		lab.Hosts = append(lab.Hosts, Host{
			Name: h.Name, URI: h.URI, SSHName: h.Name + "." + s.Name, Socket: h.Socket, Address: h.Address,
			Netns: h.Netns, UUID: h.UUID, MigrationAddress: h.MigrationAddress,
			Config:       Dir{Inside: "/etc/libvirt", Outside: filepath.Join(h.Folder, "etc")},
			Certificates: Dir{Inside: "/etc/pki/qemu", Outside: filepath.Join(h.Folder, "pki", "qemu")},
			Local:        Dir{Inside: s.Local.Inside, Outside: h.Local},
			Logs:         Dir{Inside: "/var/log/libvirt/qemu", Outside: filepath.Join(h.Log, "qemu")},
		})
	}
	return lab, nil
}

// Host returns the host of that name; the test ends when there is none.
func (l *Lab) Host(name string) Host {
	l.t.Helper()
	host, err := l.findHost(name)
	if err != nil {
		l.t.Fatal(err)
	}
	return host
}

func (l *Lab) findHost(name string) (Host, error) {
	for _, h := range l.Hosts {
		if h.Name == name {
			return h, nil
		}
	}
	return Host{}, fmt.Errorf("host %q in lab %s: %w", name, l.Name, ErrNoHost)
}

// GuestImage returns the path on this machine of the guest image (qcow2, 24 MiB), building it if need be.
func (l *Lab) GuestImage() string {
	l.t.Helper()
	out, err := runScript(l.t.Context(), "guest")
	if err != nil {
		l.t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// Appliance returns the folder of a Debian server as vSphere exports it. The first call on a machine builds it, which
// takes minutes. examples/lab/machine/appliance.sh describes the files.
func (l *Lab) Appliance() string {
	l.t.Helper()
	out, err := runNamedScript(l.t.Context(), "machines", "appliance")
	if err != nil {
		l.t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// UseSSH makes the programs that this test starts log in with the lab's key, so that SSHURI works.
// It sets PATH, so parallel tests can't use it.
func (l *Lab) UseSSH() {
	l.t.Helper()
	l.t.Setenv("PATH", l.SSHPath())
}

// SSHPath returns a PATH that has the lab's ssh first, for programs that get an environment of their own.
func (l *Lab) SSHPath() string {
	return filepath.Join(filepath.Dir(l.Shared.Outside), "bin") + ":" + os.Getenv("PATH")
}

// Do runs a command of the lab script (see `lab help`) on this lab and returns its standard output. An error includes
// its standard error.
func (l *Lab) Do(ctx context.Context, command string, args ...string) (string, error) {
	return runScript(ctx, command, append([]string{"-name", l.Name}, args...)...)
}

// Exec runs a command inside a host and returns its standard output. A failure ends the test.
func (l *Lab) Exec(host string, command ...string) string {
	l.t.Helper()
	out, err := l.Do(l.t.Context(), "exec", append([]string{host}, command...)...)
	if err != nil {
		l.t.Fatal(err)
	}
	return out
}

// ForTest returns the same lab, bound to a subtest.
func (l *Lab) ForTest(t testing.TB) *Lab {
	bound := *l
	bound.t = t
	return &bound
}

func (l *Lab) mustDo(command string, args ...string) {
	l.t.Helper()
	if _, err := l.Do(l.t.Context(), command, args...); err != nil {
		l.t.Fatal(err)
	}
}

func runScript(ctx context.Context, command string, args ...string) (string, error) {
	return runNamedScript(ctx, "lab", command, args...)
}

// runNamedScript runs one of the scripts in examples/lab.
func runNamedScript(ctx context.Context, script, command string, args ...string) (string, error) {
	path, err := scriptPath()
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(filepath.Dir(path), script), append([]string{command}, args...)...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	// If the script is killed, don't wait for its children.
	cmd.WaitDelay = time.Second
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s %s %s: %w: %s",
			script, command, strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return stdout.String(), nil
}

// scriptPath finds the script from a package's folder, where go test runs tests.
func scriptPath() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != "/"; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Join(dir, "examples", "lab", "lab"), nil
		}
	}
	return "", errors.New("labtest: not below the module's folder")
}
