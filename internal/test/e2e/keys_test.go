//go:build lab

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestOnlyTheRightKeyLogsIn replaces keys through the real agent. The lab's guest reads its config drive at each boot,
// and its users debian and root share one file of keys.
func TestOnlyTheRightKeyLogsIn(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	m := &month{fleet: newLinuxFleet(t, 1, strings.Replace(nasBlock, "# more", `keypair_user = "debian"`, 1))}
	public := map[string]string{}
	for _, name := range []string{"key1", "key2", "key3", "ann", "bob"} {
		m.must(exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", filepath.Join(m.dir, name)).Run())
		text, err := os.ReadFile(filepath.Join(m.dir, name+".pub"))
		m.must(err)
		public[name] = strings.TrimSpace(string(text))
	}
	awaitAgent := func() {
		m.retry(time.Second, func() error {
			_, err := m.lab.TryVirsh("kvm1", "domtime", m.instance("instance.nas").Domain)
			return err
		})
	}
	// replace writes the guest's file with blanks around the old key, and then delivers the new one.
	replace := func(old, next, before, after string, want ...string) {
		t.Helper()
		m.runs(old, fmt.Sprintf(`printf '# staff\n%s\n%s%s%s\n%s\n' >/root/.ssh/authorized_keys`,
			public["ann"], before, public[old], after, public["bob"]))
		m.edit("instances.np.hcl", old+".pub", next+".pub")
		m.apply()
		got := strings.FieldsFunc(m.runs(next, "cat /root/.ssh/authorized_keys"), func(r rune) bool { return r == '\n' })
		if strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("the guest has %q, want %q", got, want)
		}
	}
	m.apply()
	m.ip = m.instance("instance.nas").NICs[0].IP
	awaitAgent()
	replace("key1", "key2", " ", ` \r`, "# staff", public["ann"], public["bob"], public["key2"])
	replace("key2", "key3", `\t\t`, strings.Repeat(` \t`, 5), public["ann"], public["bob"], public["key3"])

	m.edit("instances.np.hcl", `"debian"`, `"root"`)
	m.apply()
	if got := m.runs("key3", "cat /root/.ssh/authorized_keys"); strings.Count(got, public["key3"]) != 1 {
		t.Errorf("after the change of the user, the guest has %q", got)
	}

	m.lab.Virsh("kvm1", "reset", m.instance("instance.nas").Domain)
	if got := m.runs("key3", "cat /root/.ssh/authorized_keys"); got != public["key3"] {
		t.Errorf("after a boot, the guest has %q", got)
	}
	m.settled()
}
