package dial

import (
	"context"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestSSHArguments(t *testing.T) {
	e := Endpoint{Host: "kvm1", User: "root", Port: "2222", Remote: "qemu:///system"}
	want := "-T -e none -o BatchMode=yes -o ConnectTimeout=10 -p 2222 -l root -- kvm1 virt-ssh-helper qemu:///system"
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
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	listener.Close()
	ended, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()
	tests := map[string]struct {
		ctx  context.Context
		host string
		want string
	}{
		"refused":  {t.Context(), "127.0.0.1", "nothing listens on 127.0.0.1:" + port + ": start libvirtd-tcp.socket"},
		"no name":  {t.Context(), "kvm1..invalid", "the name kvm1..invalid can't be resolved"},
		"no route": {t.Context(), "255.255.255.255", "is the host up, and on this network?"},
		"silent":   {ended, "127.0.0.1", "127.0.0.1:" + port + " is silent"},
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
	_, err := dialSSH(t.Context(), Endpoint{Transport: TransportSSH, Host: "kvm1"})
	if err == nil || !strings.Contains(err.Error(), "apt install openssh-client") {
		t.Errorf("got %v", err)
	}
}
