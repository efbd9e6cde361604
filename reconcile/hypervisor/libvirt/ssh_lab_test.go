//go:build lab

package libvirt_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
)

// TestSettingsForInteractiveLogins reaches libvirtd and a port of a host, with an ssh configuration of which each line
// would be in the way.
func TestSettingsForInteractiveLogins(t *testing.T) {
	tier.Of(t, tier.All)
	lab, dir := shared.Get(t), t.TempDir()
	ssh, err := exec.LookPath("ssh")
	must(t, err)
	config := `IgnoreUnknown UseKeychain
UseKeychain yes
RemoteCommand tmux attach
RequestTTY force
SessionType none
StdinNull yes
ForkAfterAuthentication yes
PermitLocalCommand yes
LocalCommand echo welcome
ExitOnForwardFailure yes
RemoteForward /missing/socket /missing/socket
Include ` + filepath.Join(filepath.SplitList(lab.SSHPath())[0], "../ssh_config")
	must(t, os.WriteFile(filepath.Join(dir, "config"), []byte(config), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "ssh"), fmt.Appendf(nil, `#!/bin/sh
exec %s -F %s/config "$@"`, ssh, dir), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))

	const uri = "qemu+ssh://root@kvm1/system"
	_, err = openHost(t, "kvm1", uri).HostInfo(t.Context())
	must(t, err)
	endpoint, err := dial.ParseURI(uri)
	must(t, err)
	conn, err := dial.Loopback(t.Context(), endpoint, 22)
	must(t, err)
	defer conn.Close()
	if greeting, err := bufio.NewReader(conn).ReadString('\n'); !strings.HasPrefix(greeting, "SSH-") {
		t.Errorf("the port says %q: %v", greeting, err)
	}
}
