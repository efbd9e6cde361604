package packaging_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// machine has its own processes, network, host name and system folders. It writes nothing outside but to shared.
type machine struct {
	t      *testing.T
	holder *exec.Cmd
	shared string
}

// bootScript covers the system's folders with overlays. Instead of systemd the machine has a systemctl that runs the
// unit's ExecStart as its User, and so nothing tests the unit's sandbox here.
const bootScript = `set -e; hostname "$1"; ip link set lo up
mount -t tmpfs -o mode=755 none /run
for dir in etc usr var; do
	mkdir -p /run/.$dir/upper /run/.$dir/work
	mount -t overlay -o lowerdir=/$dir,upperdir=/run/.$dir/upper,workdir=/run/.$dir/work none /$dir
done
mount -t tmpfs -o mode=700 none /root
mkdir -p /run/systemd/system
rm -f /usr/bin/systemctl
cat > /usr/bin/systemctl <<'END'
#!/bin/sh
unit() { sed -n "s/^$1=//p" /usr/lib/systemd/system/novaplan.service; }
[ "$*" = "enable --now novaplan" ] && [ ! -e /run/novaplan.log ] || exit 0
cd "$(unit WorkingDirectory)" && umask "$(unit UMask)"
setsid -f runuser -u "$(unit User)" -- $(unit ExecStart) >/run/novaplan.log 2>&1
END
chmod +x /usr/bin/systemctl
echo booted; exec cat`

func boot(t *testing.T, name, shared string) *machine {
	m := &machine{t: t, shared: shared, holder: exec.Command("unshare", "--mount", "--net", "--uts", "--pid",
		"--kill-child", "--mount-proc", "sh", "-c", bootScript, "sh", name)}
	_, err := m.holder.StdinPipe() // The machine ends with the test's process at the latest.
	check(t, err)
	out, err := m.holder.StdoutPipe()
	check(t, err)
	m.holder.Stderr = m.holder.Stdout
	check(t, m.holder.Start())
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := m.try("cat /run/novaplan.log")
			t.Logf("%s:\n%s", name, log)
		}
		m.powerOff()
	})
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "booted\n" {
		t.Fatalf("boot %s: %s", name, line)
	}
	return m
}

func (m *machine) powerOff() {
	_ = m.holder.Process.Kill()
	_ = m.holder.Wait()
}

func (m *machine) try(script string) (string, error) {
	if m.holder.ProcessState != nil {
		return "", os.ErrProcessDone
	}
	ns := fmt.Sprintf("/proc/%d/ns/", m.holder.Process.Pid)
	cmd := exec.Command("nsenter", "--mount="+ns+"mnt", "--net="+ns+"net", "--uts="+ns+"uts",
		"--pid="+ns+"pid_for_children", "sh", "-ec", "cd "+m.shared+"; "+script)
	cmd.Env = []string{"HOME=/root", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (m *machine) run(script, want string) string {
	m.t.Helper()
	out, err := m.try(script)
	if err != nil || !strings.Contains(out, want) {
		m.t.Fatalf("%s: %v, want %q in:\n%s", script, err, want, out)
	}
	return out
}

// await repeats a script until it succeeds.
func (m *machine) await(script string) {
	m.t.Helper()
	var out string
	if err := tooltest.Retry(300*time.Millisecond, 3*time.Minute, func() (err error) {
		out, err = m.try(script)
		return err
	}); err != nil {
		m.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// TestThreeServersFromThePackage installs the package on three machines, and types what init prints. The workstation
// is also their switch, and an SSH host.
//
//tier:race all
func TestThreeServersFromThePackage(t *testing.T) {
	tier.Of(t, tier.CI)
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	tooltest.Need(t, "dpkg", "adduser", "unshare", "nsenter", "runuser", "ip", "ssh", "/usr/sbin/sshd", "openssl")
	binary, err := tooltest.Binary()
	check(t, err)
	shared, err := os.MkdirTemp("/tmp", "novaplan-") // The service's user must get at the simulated hosts.
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(shared) })
	check(t, os.Chmod(shared, 0o777))
	deb := strings.TrimSpace(run(t, ".", "./build-deb", binary, installedVersion, shared))
	check(t, os.WriteFile(filepath.Join(shared, "fleet.np.hcl"),
		[]byte(read(t, "../examples/simulated/fleet.np.hcl")), 0o600))
	run(t, ".", "cp", binary, shared)

	desk := boot(t, "desk", shared)
	desk.run("cp "+filepath.Join(shared, "novaplan")+" /usr/bin", "")
	desk.run("ip link add br0 up type bridge; ip address add 192.0.2.1/24 dev br0", "")
	var servers []*machine
	var installing sync.WaitGroup
	for i, name := range []string{"alpha", "beta", "gamma"} {
		m := boot(t, name, shared)
		run(t, ".", "ip", "link", "add", name, "netns", fmt.Sprint(desk.holder.Process.Pid), "type", "veth",
			"peer", "name", "eth0", "netns", fmt.Sprint(m.holder.Process.Pid))
		desk.run("ip link set "+name+" up master br0", "")
		m.run(fmt.Sprintf("ip link set eth0 up; ip address add 192.0.2.1%d/24 dev eth0", i), "")
		installing.Go(func() {
			if out, err := m.try("dpkg -i --no-triggers --force-unsafe-io " + deb); err != nil {
				t.Errorf("install on %s: %v\n%s", name, err, out)
			}
		})
		servers = append(servers, m)
	}
	installing.Wait()
	alpha, beta, gamma := servers[0], servers[1], servers[2]
	alpha.run(`echo 'sim_dir = "`+shared+`/hosts"' >> /etc/novaplan/server.hcl`, "")
	alpha.run(`echo 'timeouts = "wan"' >> /etc/novaplan/server.hcl`, "") // A busy machine must not cause elections.

	printed := alpha.run("novaplan server init -simulate -certificate-lifetime 10s", "Server alpha is running.")
	lines := regexp.MustCompile(`(?m)^  (novaplan (server join|login) \S+)$`).FindAllStringSubmatch(printed, -1)
	if len(lines) != 3 {
		t.Fatalf("init printed:\n%s", printed)
	}
	beta.run(lines[0][1], "Server beta is running.")
	gamma.run("! "+lines[0][1], "was used by beta")
	gamma.run(lines[1][1], "The 3 servers survive the loss of 1.")
	gamma.run(lines[1][1], "has joined as gamma already")
	desk.run(lines[2][1], "Logged in as root@desk, admin")
	for _, m := range servers {
		m.run("cd /etc/novaplan; stat -c '%n %U:%G %a' . server.hcl ca.pem secrets.key ~novaplan; "+
			"find ~novaplan ! -user novaplan ! -name server.pem -o -name '*key*' -perm /077; novaplan server -check",
			". root:novaplan 750\nserver.hcl root:novaplan 640\nca.pem root:root 644\n"+
				"secrets.key novaplan:novaplan 600\n/var/lib/novaplan novaplan:novaplan 700\nThe configuration is valid")
	}
	authorizeHost(desk, servers)

	alpha.powerOff()
	for _, m := range servers[1:] {
		m.run("cp ~novaplan/tls/server.pem /run/earlier.pem", "")
	}
	for _, m := range servers[1:] {
		m.await("! openssl x509 -checkend 0 -in /run/earlier.pem")
	}
	desk.await("novaplan apply -auto-approve -addr 192.0.2.11:8440")
	desk.await("novaplan plan -addr 192.0.2.12:8440 | grep 'No changes'")
	gamma.await("novaplan server token list | grep 'used by gamma'")
}

// authorizeHost checks that one command lets all servers log in to a host, but only to one that the admin knows.
func authorizeHost(desk *machine, servers []*machine) {
	const logIn = "runuser -u novaplan -- ssh -o BatchMode=yes -p 2222 root@192.0.2.1 true"
	const authorize = "setsid -w novaplan server authorize root@192.0.2.1:2222 -addr 192.0.2.10:8440"
	desk.run(`rm -f /etc/ssh/ssh_host_*; mkdir -p /run/sshd /root/.ssh; cd /root/.ssh
ssh-keygen -q -N '' -t ed25519 -f /etc/ssh/ssh_host_ed25519_key; ssh-keygen -q -N '' -t ed25519 -f id_ed25519
printf %s "$(cat id_ed25519.pub)" > authorized_keys; echo 'StrictHostKeyChecking no' > config
usermod -p '*' root; /usr/sbin/sshd -f /dev/null -p 2222 -E /run/sshd.log`, "")
	desk.await("ssh-keyscan -p 2222 192.0.2.1 > /run/scanned; test -s /run/scanned")
	servers[1].run("! "+logIn, "Host key verification failed")
	desk.run("! "+authorize, "Host key verification failed")
	desk.run("cp /run/scanned /root/.ssh/known_hosts", "")
	desk.await(authorize)
	desk.await(authorize)
	desk.run("wc -l < /root/.ssh/authorized_keys", "2\n")
	for _, m := range servers {
		m.await(logIn)
	}
	desk.await(authorize + " -forget")
	// An ssh that is logging in while the key is taken away would learn it again from the host.
	servers[2].await("! grep -q ssh-ed25519 ~novaplan/.ssh/known_hosts2")
	servers[2].run("! "+logIn, "Host key verification failed")
}
