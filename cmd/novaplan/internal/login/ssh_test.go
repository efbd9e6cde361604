package login

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

func TestJumps(t *testing.T) {
	const nat, bridge = "libvirt_network", "bridge"
	for _, tc := range []struct {
		uri, kind string
		ofServer  bool
		want      []string
	}{
		{"qemu:///system", nat, false, []string{direct}},
		{"qemu+tcp://127.0.0.1/system", nat, false, []string{direct}},
		{"qemu:///system", nat, true, []string{"of-the-server"}},
		{"qemu+ssh://ada@kvm1:2222/system", nat, false, []string{"ada@kvm1:2222"}},
		{"qemu+ssh://localhost:2222/system", nat, false, []string{"localhost:2222"}},
		{"qemu+tls://ada@[2001:db8::1]:16514/system", nat, false, []string{"[2001:db8::1]"}},
		{"qemu+ssh://kvm1/system", bridge, false, []string{direct, "kvm1"}},
		{"qemu+ssh://kvm1/system", "macvtap", false, []string{direct}},
		{"qemu+tls://kvm1/system", bridge, false, []string{direct}},
		{"", nat, true, []string{direct}},
	} {
		g := Guest{IP: "192.0.2.7", NetworkKind: tc.kind, HostURI: tc.uri, OfServer: tc.ofServer}
		g.HostName = "of-the-server"
		if got := g.jumps(); !slices.Equal(got, tc.want) {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

func TestProxyCommand(t *testing.T) {
	for jump, want := range map[string]string{
		"kvm1":                   `-- "kvm1"`,
		"a@b@[2001:db8::1]:2222": `-l "a@b" -p 2222 -- "2001:db8::1"`,
		"first,second,[::1]":     `-J "first,second" -- "::1"`,
	} {
		if got := proxyArguments(jump, "log")[1]; !strings.HasSuffix(got, `-W "[%h]:%p" `+want) {
			t.Errorf("%s: %s", jump, got)
		}
	}
}

func TestOnlyWhatNeverLoggedInIsRepeated(t *testing.T) {
	const closed = "kex_exchange_identification: Connection closed by remote host\r\n" +
		"Connection closed by UNKNOWN port 65535\r\n"
	for _, tc := range []struct{ log, jumpLog, want string }{
		{"ssh: connect to host ip port 22: Connection refused\r\n", "", "login.silence ip port 22: Connection refused"},
		{"Connection closed by ip port 22\r\n", "", "login.silence ip: Connection closed by ip port 22"},
		{closed, "channel 0: open failed: connect failed: No route to host\r\n", "login.silence ip: No route to host"},
		{closed, "a@h: Permission denied (publickey).\r\n", "login.closedJump a@h: Permission denied (publickey)."},
		{closed, "Unable to negotiate\r\n", "login.closedJump Unable to negotiate"},
		{closed, "Warning: Permanently added\r\n", "login.silence ip: Connection closed by UNKNOWN port 65535"},
		{"Authenticated to ip\r\nConnection reset by ip port 22\r\n", "", "<nil> <nil>"},
		{"a@ip: Permission denied (publickey).\r\n", "", "<nil> <nil>"},
		{"Host key verification failed.\r\n", "", "<nil> <nil>"},
		{"", "", "<nil> <nil>"},
	} {
		if got := fmt.Sprintf("%T %[1]v", findSilence("ip", tc.log, tc.jumpLog)); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

func TestACommandReplacesTheConfiguredOne(t *testing.T) {
	tooltest.Need(t, "ssh")
	for _, command := range [][]string{nil, {"true"}} {
		s := SSH{Options: []string{"-F", os.DevNull, "-o", "RemoteCommand=tmux"}, Command: command}
		got := s.settings(t.Context(), &Guest{IP: "192.0.2.7"})
		if slices.Contains(got, "RemoteCommand=none") != (command != nil) {
			t.Errorf("%q: %q", command, got)
		}
	}
}

func TestSSHFindsAKeyWhosePathHasAPercentSign(t *testing.T) {
	tooltest.Need(t, "ssh")
	key := filepath.Join(t.TempDir(), "100% ada", "key")
	// ssh names its keys once it has started the proxy, which connects to nothing.
	args := append(identityArguments(key), "-v", "-F", os.DevNull, "-o", "ProxyCommand=true", "guest")
	if out, _ := exec.Command("ssh", args...).CombinedOutput(); !strings.Contains(string(out), "identity file "+key) {
		t.Errorf("%s", out)
	}
}
