package dial

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

func TestSSHArguments(t *testing.T) {
	e := Endpoint{Host: "kvm1", User: "root", Port: "2222", Remote: "qemu:///system"}
	want := strings.Join(PlainSSHArguments(), " ") + " -o BatchMode=yes -o ConnectTimeout=20 -p 2222 -l root " +
		"-o LogLevel=VERBOSE -- kvm1 virt-ssh-helper qemu:///system"
	if diff := cmp.Diff(want, strings.Join(sshArguments(e), " ")); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestProcessConnCarriesBytesBothWays(t *testing.T) {
	conn, err := startProcess(exec.Command("cat"), func(stderr string, err error) error { return io.EOF })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 5)
	if _, err := io.ReadFull(conn, got); err != nil || string(got) != "hello" {
		t.Errorf("got %q, %v", got, err)
	}
	if err := conn.Close(); err != nil {
		t.Error(err)
	}
	<-conn.exited // cat ends when its input does
}

func TestTailKeepsTheEnd(t *testing.T) {
	var kept tailBuffer
	for i := range 2000 {
		fmt.Fprintf(&kept, "line %d\n", i)
	}
	if got := kept.String(); len(got) != tailSize || !strings.HasSuffix(got, "line 1999\n") {
		t.Errorf("kept %d bytes that end in %q", len(got), got[len(got)-20:])
	}
}

func TestUnixFailuresSayWhatToDo(t *testing.T) {
	dir := t.TempDir()
	stale := filepath.Join(dir, "stale")
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: stale})
	if err != nil {
		t.Fatal(err)
	}
	listener.SetUnlinkOnClose(false)
	listener.Close()
	for path, want := range map[string]string{
		filepath.Join(dir, "none"): "is it installed and started?",
		stale:                      "left over",
	} {
		_, err := Libvirtd(t.Context(), Endpoint{Transport: TransportUnix, Socket: path})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want one with %q", path, err, want)
		}
	}
}

func TestTCPFailuresSayWhatToDo(t *testing.T) {
	port := tooltest.ReservePort()
	ended, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()
	tests := map[string]struct {
		ctx  context.Context
		host string
		want string
	}{
		"refused": {t.Context(), "127.0.0.1", "nothing listens on 127.0.0.1:" + port + ": start libvirtd-tcp.socket"},
		"no name": {t.Context(), "kvm1..invalid", "the name kvm1..invalid can't be resolved"},
		"silent":  {ended, "127.0.0.1", "127.0.0.1:" + port + " is silent"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := Libvirtd(test.ctx, Endpoint{Transport: TransportTCP, Host: test.host, Port: port})
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want one with %q", err, test.want)
			}
			if err != nil && strings.Contains(err.Error(), "dial tcp") {
				t.Errorf("%v is for programmers", err)
			}
		})
	}
}

func TestMissingSSHSaysWhatToInstall(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	_, err := dialSSH(Endpoint{Transport: TransportSSH, Host: "kvm1"})
	if err == nil || !strings.Contains(err.Error(), "apt install openssh-client") {
		t.Errorf("got %v", err)
	}
}

func listenUnix(t *testing.T, path string) *net.UnixListener {
	t.Helper()
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

func TestDeadSocketDoesNotHideTheModularOne(t *testing.T) {
	dir := t.TempDir()
	dead := listenUnix(t, dir+"/dead")
	dead.SetUnlinkOnClose(false)
	dead.Close()
	listenUnix(t, dir+"/live")
	conn, err := dialUnix(t.Context(), []string{dir + "/none", dir + "/dead", dir + "/live"})
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

// The relays are scripts that print their arguments, and a list of options when asked for help.
func TestNetcatCommand(t *testing.T) {
	for _, c := range []struct{ relay, help, want string }{
		{"ncat", "", "-U SOCKET"},
		{"socat", "", "- UNIX-CONNECT:SOCKET"},
		{"nc", "-q secs -U", "-q 0 -U SOCKET"},
		{"nc", "-U", "-U SOCKET"},
		{"nc", "-q secs", ""},
	} {
		dir := t.TempDir()
		listenUnix(t, dir+"/modular")
		script := fmt.Sprintf("#!/bin/sh\n[ $1 = -h ] && echo %q >&2 || printf %%s \"$*\"\n", c.help)
		if err := os.WriteFile(filepath.Join(dir, c.relay), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink("/bin/sh", dir+"/sh"); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("/bin/sh", "-c", netcatCommand([]string{dir + "/none", dir + "/modular"}))
		cmd.Env = []string{"PATH=" + dir}
		out, err := cmd.Output()
		if got := strings.ReplaceAll(string(out), dir+"/modular", "SOCKET"); got != c.want ||
			(exitCode(err) == exitNotFound) != (c.want == "") {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

// Loopback always has a route, so the kernel's answers are written out here.
func TestNoRouteSaysWhatToDo(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EHOSTUNREACH, syscall.ENETUNREACH} {
		cause := &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", errno)}
		err := explainTCP(cause, Endpoint{Transport: TransportTCP, Host: "kvm1", Port: "16509"})
		if want := "no way to kvm1:16509: is the host up, and on this network?"; err.Error() != want {
			t.Errorf("%v: got %q, want %q", errno, err, want)
		}
	}
}

func TestTheServiceSaysThatAHostKeyHasChanged(t *testing.T) {
	t.Setenv("USER", "novaplan")
	got := adviseOnLogin(Endpoint{Host: "kvm1", Port: "2222"}, "root@kvm1",
		"@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @\nHost key verification failed.\n")
	if !strings.HasPrefix(got, "the host key has changed") || !strings.HasSuffix(got, "authorize root@kvm1:2222") {
		t.Error(got)
	}
}
