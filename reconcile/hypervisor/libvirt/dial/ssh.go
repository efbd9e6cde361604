package dial

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// sshArguments returns the arguments for the user's ssh. Its configuration, agents and jump hosts apply, but it must
// never prompt, because novaplan may be running unattended.
func sshArguments(e Endpoint) []string {
	args := append(sshLoginArguments(e), "-o", "LogLevel=VERBOSE") // See IsAccepted.
	if e.Netcat {
		return append(args, "--", e.Host, netcatCommand(e.sockets()))
	}
	return append(args, "--", e.Host, "virt-ssh-helper", e.Remote)
}

// ErrNoHelper means that the login works, but the host has no virt-ssh-helper. Endpoint.Netcat may then help. It is a
// second attempt because a key may be restricted to the helper's exact command.
var ErrNoHelper = errors.New("virt-ssh-helper is missing")

// netcatCommand returns a command for any login shell that relays to the last of the sockets that exists, which is the
// one that virt-ssh-helper would choose. Some netcats lack unix sockets, and Debian's outlives its input without -q.
func netcatCommand(sockets []string) string {
	return `sh -c 's=` + sockets[0] + `; for p in ` + strings.Join(sockets, " ") + `; do test -S $p && s=$p; done; ` +
		`command -v ncat >/dev/null && exec ncat -U $s; ` +
		`command -v socat >/dev/null && exec socat - UNIX-CONNECT:$s; ` +
		`case $(nc -h 2>&1) in *"-q "*-U*) exec nc -q 0 -U $s;; *-U*) exec nc -U $s;; esac; exit 127'`
}

// sshForwardArguments returns the arguments that log in likewise and forward the connection to an address as the host
// sees it.
func sshForwardArguments(e Endpoint, to string) []string {
	return append(sshLoginArguments(e), "-W", to, "--", e.Host)
}

// secondsPerAddress is how long ssh waits for a greeting. It leaves time for the host's next address.
func (e Endpoint) secondsPerAddress() int {
	return int(math.Ceil(cmp.Or(e.Timeout, hypervisor.DefaultTimeouts().Connect).Seconds() * 2 / 3))
}

// IsAccepted reports whether the other end of a connection of Libvirtd has answered, whatever libvirt does there.
func IsAccepted(conn net.Conn) bool {
	ssh, ok := conn.(*processConn)
	if !ok {
		return true
	}
	select {
	case <-ssh.exited:
		if code := exitCode(ssh.exitErr); code == exitFailure || code == exitNotFound {
			return true
		}
	default:
	}
	return sshAnswers().MatchString(ssh.stderr.String())
}

var (
	// sshAnswers matches what ssh prints only after it has heard from the other end.
	sshAnswers = lazy.Regexp(
		`Authenticated to |Permission denied \(|Host key verification failed|Connection refused|Too many authentication` +
			`|Connection to [0-9a-f.:]+ port \d+ timed out`) // accepted, but not greeted; through a proxy it names no address
	// sshSilence matches what ssh prints when nothing answers.
	sshSilence = lazy.Regexp(`No route to host|Host is down|(Connection|Operation|port \d+) timed out`)
	// sshChatter matches the lines that LogLevel=VERBOSE adds.
	sshChatter = lazy.Regexp(`(?m)^(Authenticated to|Transferred:|Bytes per second:) .*\n?`)
)

// PlainSSHArguments returns the arguments with which ssh carries only a command's own input, output and exit status,
// whatever the user has configured for interactive logins. Older releases lack some of the options. IgnoreUnknown
// covers all names, because it replaces the user's own list.
func PlainSSHArguments() []string {
	return []string{
		"-T", "-e", "none", "-o", "IgnoreUnknown=*", "-o", "RemoteCommand=none", "-o", "SessionType=default",
		"-o", "StdinNull=no", "-o", "ForkAfterAuthentication=no", "-o", "PermitLocalCommand=no",
		"-o", "ClearAllForwardings=yes",
	}
}

func sshLoginArguments(e Endpoint) []string {
	timeout := fmt.Sprint("ConnectTimeout=", e.secondsPerAddress())
	args := append(PlainSSHArguments(), "-o", "BatchMode=yes", "-o", timeout)
	if e.Port != "" {
		args = append(args, "-p", e.Port)
	}
	if e.User != "" {
		args = append(args, "-l", e.User)
	}
	return args
}

// dialSSH runs ssh and uses its standard input and output as the connection. It returns before the login completes, so
// a login failure is returned by the first Read.
func dialSSH(e Endpoint) (net.Conn, error) {
	conn, err := startProcess(exec.Command("ssh", sshArguments(e)...), func(stderr string, err error) error {
		return explainSSH(e, stderr, err)
	})
	if errors.Is(err, exec.ErrNotFound) {
		return nil, errors.New("ssh is not installed on this machine: " + sshInstallAdvice())
	}
	if err != nil {
		return nil, err
	}
	return conn, nil
}

func sshInstallAdvice() string {
	switch runtime.GOOS {
	case "windows":
		return "add the optional feature OpenSSH Client in Settings"
	case "darwin":
		return "macOS has it in /usr/bin, which must be in PATH"
	}
	return "apt install openssh-client; dnf and zypper call it openssh-clients, and pacman openssh"
}

// processConn is a process whose standard input and output are the two directions of a connection.
type processConn struct {
	in      *os.File // to the process
	out     *os.File // from it
	process *exec.Cmd
	stderr  tailBuffer
	explain func(stderr string, err error) error

	exited  chan struct{}
	exitErr error // valid once exited is closed
	once    sync.Once
}

func startProcess(cmd *exec.Cmd, explain func(string, error) error) (*processConn, error) {
	childIn, in, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	out, childOut, err := os.Pipe()
	if err != nil {
		childIn.Close()
		in.Close()
		return nil, err
	}
	c := &processConn{in: in, out: out, process: cmd, explain: explain, exited: make(chan struct{})}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = childIn, childOut, &c.stderr
	// A grandchild, such as a persistent ControlMaster, may keep stderr open. Don't wait for it.
	cmd.WaitDelay = time.Second
	platform.IgnoreInterrupt(cmd)
	err = cmd.Start()
	childIn.Close()
	childOut.Close()
	if err != nil {
		in.Close()
		out.Close()
		return nil, err
	}
	go func() {
		c.exitErr = cmd.Wait()
		close(c.exited)
	}()
	return c, nil
}

// Read reads the process's output. At EOF it returns an error that explains why the process exited.
func (c *processConn) Read(p []byte) (int, error) {
	n, err := c.out.Read(p)
	if errors.Is(err, io.EOF) {
		<-c.exited
		err = c.explain(c.stderr.String(), c.exitErr)
	}
	return n, err
}

// Write writes to the process. If the process has exited, the error explains why.
func (c *processConn) Write(p []byte) (int, error) {
	n, err := c.in.Write(p)
	if platform.IsErrno(err, syscall.EPIPE) {
		select {
		case <-c.exited:
			err = c.explain(c.stderr.String(), c.exitErr)
		case <-time.After(2 * time.Second):
		}
	}
	return n, err
}

// Close terminates the process, and kills it if it hasn't exited after two seconds. The first signal is sent at once,
// because novaplan may exit next and would leave behind an ssh that is still waiting for its host.
func (c *processConn) Close() error {
	c.once.Do(func() {
		c.in.Close()
		c.out.Close()
		_ = platform.Terminate(c.process.Process) // the process may have exited already
		go func() {
			select {
			case <-c.exited:
			case <-time.After(2 * time.Second):
				c.process.Process.Kill()
			}
		}()
	})
	return nil
}

func (c *processConn) LocalAddr() net.Addr  { return processAddr{} }
func (c *processConn) RemoteAddr() net.Addr { return processAddr{} }

func (c *processConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}
func (c *processConn) SetReadDeadline(t time.Time) error  { return c.out.SetReadDeadline(t) }
func (c *processConn) SetWriteDeadline(t time.Time) error { return c.in.SetWriteDeadline(t) }

type processAddr struct{}

func (processAddr) Network() string { return "process" }
func (processAddr) String() string  { return "ssh" }

// explainSSH turns ssh's standard error and exit status into advice for the user.
func explainSSH(e Endpoint, stderr string, err error) error {
	login := e.Host
	if e.User != "" {
		login = e.User + "@" + e.Host
	}
	// The remote shell and its commands speak the host's language, so only their exit status counts.
	var advice string
	switch exitCode(err) {
	case exitNotFound:
		if !e.Netcat && strings.HasSuffix(e.Remote, "/system") {
			return fmt.Errorf("ssh %s: %w", login, ErrNoHelper)
		}
		return fmt.Errorf("ssh %s: virt-ssh-helper is missing; on the host: apt install libvirt-daemon-system, "+
			"or the package libvirt-daemon-common", login)
	case exitFailure:
		advice = "the login works, but libvirtd doesn't answer there or doesn't let this user in (group libvirt); " +
			"start libvirtd.socket or, with modular daemons, virtqemud.socket"
	case exitSSH:
		advice = adviseOnLogin(e, login, stderr)
	}
	last := lastLine(sshChatter().ReplaceAllString(stderr, ""))
	switch {
	case exitCode(err) == exitSSH && sshSilence().MatchString(stderr):
		return &Error{fmt.Sprintf("ssh %s: %s (%s)", login, advice, last), errSilent}
	case advice != "" && last != "":
		return fmt.Errorf("ssh %s: %s (%s)", login, advice, last)
	case last != "":
		return fmt.Errorf("ssh %s: %s", login, last)
	case err != nil:
		return fmt.Errorf("ssh %s: %w", login, err)
	}
	return fmt.Errorf("ssh %s: connection closed: %w", login, io.EOF)
}

// The exit statuses of a remote command that failed, of one that the shell didn't find, and of ssh itself.
const (
	exitFailure  = 1
	exitNotFound = 127
	exitSSH      = 255
)

// adviseOnLogin returns advice for a failure of the local ssh, or "". OpenSSH has one exit status for all of them, and
// no translations.
func adviseOnLogin(e Endpoint, login, stderr string) string {
	stderrHas := func(words string) bool { return strings.Contains(stderr, words) }
	authorize := ""
	if os.Getenv("USER") == "novaplan" { // The packaged service runs as this user.
		authorize = "; for servers from server init, run this on your workstation instead: " +
			"novaplan server authorize " + strings.TrimSuffix(login+":"+e.Port, ":")
	}
	knownAs := e.Host
	if e.Port != "" && e.Port != "22" { // ssh keeps a host key for each port.
		login, knownAs = "-p "+e.Port+" "+login, "'["+e.Host+"]:"+e.Port+"'"
	}
	switch {
	case stderrHas("REMOTE HOST IDENTIFICATION HAS CHANGED"):
		return "the host key has changed; if that is right, run: ssh-keygen -R " + knownAs + authorize
	case stderrHas("Host key verification failed"):
		return "the host key is not known; check and accept it once with: ssh " + login + authorize
	case stderrHas("Permission denied"):
		return "no key of yours is accepted; install one with: ssh-copy-id " + login + authorize
	case stderrHas("Could not resolve hostname"):
		return "the name can't be resolved; check it, or give it in ~/.ssh/config"
	case stderrHas("Connection refused"):
		return "no ssh server listens there; check the name and port, or ~/.ssh/config"
	case stderrHas("No route to host"), stderrHas("Host is down"), stderrHas("Network is unreachable"):
		return "no way there: is the host up, and on this network?"
	case stderrHas("timed out"):
		return fmt.Sprintf("no greeting within %ds, two thirds of the connect timeout: is the host up, and does a "+
			"firewall let us in?", e.secondsPerAddress())
	}
	return ""
}

func exitCode(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return 0
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.TrimSpace(lines[len(lines)-1])
}

// tailBuffer keeps the last few KiB that are written to it.
type tailBuffer struct {
	mu   sync.Mutex
	data []byte
}

const tailSize = 4 << 10

func (t *tailBuffer) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.data = append(t.data, p...)
	if extra := len(t.data) - tailSize; extra > 0 {
		t.data = append([]byte(nil), t.data[extra:]...)
	}
	return len(p), nil
}

func (t *tailBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.data)
}
