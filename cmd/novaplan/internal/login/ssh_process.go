package login

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/platform"
)

// There is no probe before the login: sshd penalises clients that connect without logging in, and a hardware key wants
// a touch for each login. Instead ssh writes its own messages to a file, apart from the command's. They tell whether it
// has logged in, so a command never runs twice. OpenSSH has no translations.
var (
	loggedIn   = lazy.Regexp(`(?m)^Authenticated to `)
	chatter    = lazy.Regexp(`(?m)^(Authenticated (to|using)|Transferred:|Bytes per second:) .*\n`)
	denied     = lazy.Regexp(`Permission denied \(|Too many authentication failures`)
	keyChanged = lazy.Regexp(`REMOTE HOST IDENTIFICATION HAS CHANGED`)
	noGreeting = lazy.Regexp(
		`ssh: connect to host|_exchange_identification|banner exchange|Connection (closed|reset) by|port \d+ timed out`)
	// These are about the connection that a jump host makes.
	notForwarded = lazy.Regexp(`open failed: connect failed: (.*)`)
	jumpFailed   = lazy.Regexp(`(?m)^.*(Permission denied \(|Host key verification failed|Could not resolve|` +
		`ssh: connect to host|administratively prohibited|Too many authentication|Unable to negotiate|` +
		`_exchange_identification).*`)

	plainJump = lazy.Regexp(`^\w[\w.@:,\[\]-]*$|^\[[\w.@:,\[\]-]*$`)
)

// exitSSH is the exit status of ssh's own failures.
const exitSSH = 255

// closedJump is the reason why a jump host doesn't let the user through.
type closedJump string

func (c closedJump) Error() string { return string(c) }

// try runs ssh once. If that didn't get as far as the guest, it prints nothing and returns a silence or a closedJump.
func (s *SSH) try(ctx context.Context, c *cli.Context, g *Guest, jump string, timeout time.Duration) error {
	if jump != direct && !plainJump().MatchString(jump) {
		return closedJump("that is no name of a host")
	}
	dir, err := os.MkdirTemp("", "novaplan-ssh-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	own, ofJump := &sshLog{path: filepath.Join(dir, "guest")}, &sshLog{path: filepath.Join(dir, "jump")}
	args := slices.Concat( // ssh takes the first value of each option.
		[]string{"-E", own.path, "-o", "LogLevel=VERBOSE"}, s.Options, proxyArguments(jump, ofJump.path),
		s.settings(ctx, g), []string{"-o", fmt.Sprint("ConnectTimeout=", int(timeout.Seconds())), "--", g.IP},
		s.Command,
	)
	cmd := exec.CommandContext(ctx, "ssh", args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = c.In, escape.Raw(c.Out), escape.Raw(c.Err)
	cmd.Cancel = func() error { return platform.Terminate(cmd.Process) } // It restores the terminal.
	messages := cmd.Stderr
	if s.Quiet {
		messages = io.Discard
	}
	err = own.follow(cmd, messages)
	if slices.Contains(s.Options, "-v") { // Then the attempts that fail are of interest too.
		own.copyTo(messages)
	}
	exit, ended := errors.AsType[*exec.ExitError](err)
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("ssh is not installed on this machine; it comes with OpenSSH's client")
	case ctx.Err() != nil:
		return ctx.Err()
	case ended && exit.ExitCode() == exitSSH:
		if why := findSilence(g.IP, own.read(), ofJump.read()); why != nil {
			return why
		}
	}
	own.copyTo(messages)
	if !ended {
		return err
	}
	s.adviseAfter(c, g, own.read())
	return cli.ExitCode(exit.ExitCode() & exitSSH) // It is -1 after a signal.
}

// findSilence returns a silence or a closedJump if the logs of ssh show that it hasn't reached the guest, or else nil.
func findSilence(ip, log, jumpLog string) error {
	if loggedIn().MatchString(log) || denied().MatchString(log) || !noGreeting().MatchString(log) {
		return nil
	}
	if m := notForwarded().FindStringSubmatch(jumpLog); m != nil {
		return silence(ip + ": " + strings.TrimSpace(m[1]))
	}
	if line := jumpFailed().FindString(jumpLog); line != "" {
		return closedJump(strings.TrimSpace(line))
	}
	log = strings.TrimSpace(log)
	last := log[strings.LastIndexByte(log, '\n')+1:]
	if _, reason, found := strings.Cut(last, ": connect to host "); found {
		return silence(reason)
	}
	return silence(ip + ": " + last)
}

// adviseAfter says what novaplan knows about a login that the guest or ssh has refused.
func (s *SSH) adviseAfter(c *cli.Context, g *Guest, log string) {
	switch {
	case s.Quiet, loggedIn().MatchString(log):
	case keyChanged().MatchString(log):
		c.Notef("%s has another host key than before. If you know why, as after a reinstallation or a restore, "+
			"run: ssh-keygen -R %s", g.Address, g.keyAlias())
	case denied().MatchString(log):
		c.Notef("To log in as another user, write USER@%s; to use another key, add -i FILE. "+
			"A guest takes its keypair only at its first boot. See docs/guests/logins.md.", g.Name)
	}
}

// settings returns novaplan's own options for a guest. They override ssh's configuration.
func (s *SSH) settings(ctx context.Context, g *Guest) []string {
	// Addresses are reused, so neither a key nor a shared connection may be found by one.
	args := []string{"-o", "HostKeyAlias=" + g.keyAlias(), "-o", "CheckHostIP=no", "-o", "ControlPath=none"}
	if s.User != "" {
		args = append(args, "-o", "User="+s.User)
	}
	ask := exec.CommandContext(ctx, "ssh", slices.Concat([]string{"-G"}, s.Options, []string{g.IP})...)
	configured, _ := ask.Output() // If this fails, the login will say why.
	_, noKey := os.Stat(KeyPath())
	home, _ := os.UserHomeDir() // Without one, there are no keys in it.
	for line := range strings.Lines(string(configured)) {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case name == "stricthostkeychecking" && value == "ask": // Nobody could compare a new guest's fingerprint.
			args = append(args, "-o", "StrictHostKeyChecking=accept-new")
		case name == "remotecommand" && len(s.Command) > 0: // ssh refuses to have both.
			args = append(args, "-o", "RemoteCommand=none")
		case name == "identityfile" && noKey == nil: // One -i replaces all of ssh's defaults.
			if rest, found := strings.CutPrefix(value, "~"); found {
				value = home + rest
			}
			if _, err := os.Stat(value); err == nil {
				args = append(args, identityArguments(value)...)
			}
		}
	}
	if noKey == nil {
		args = append(args, identityArguments(KeyPath())...)
	}
	return args
}

// identityArguments offers a key. ssh expands each % in its path, and -i refuses the path in which that is escaped.
func identityArguments(path string) []string {
	if !strings.Contains(path, "%") {
		return []string{"-i", path}
	}
	return []string{"-o", `IdentityFile="` + strings.NewReplacer("%", "%%", `"`, `\"`, `\`, `\\`).Replace(path) + `"`}
}

// proxyArguments does what ssh -J does, but keeps the messages of the last jump host's ssh in a file.
func proxyArguments(jump, log string) []string {
	switch jump {
	case direct:
		return nil
	case "none":
		return []string{"-o", "ProxyJump=none"}
	}
	command := `ssh -o LogLevel=INFO -o ConnectTimeout=30 -o PermitLocalCommand=no -E "` +
		strings.ReplaceAll(log, "%", "%%") + `" -W "[%h]:%p"`
	if last := strings.LastIndexByte(jump, ','); last >= 0 {
		command, jump = command+` -J "`+jump[:last]+`"`, jump[last+1:]
	}
	if at := strings.LastIndexByte(jump, '@'); at >= 0 {
		command, jump = command+` -l "`+jump[:at]+`"`, jump[at+1:]
	}
	last := url.URL{Host: jump}
	if last.Port() != "" {
		command += " -p " + last.Port()
	}
	return []string{"-o", "ProxyCommand=" + command + ` -- "` + last.Hostname() + `"`}
}

// sshLog is a file with the messages of one ssh.
type sshLog struct {
	path   string
	copied int // bytes
}

func (l *sshLog) read() string {
	text, _ := os.ReadFile(l.path) // An ssh that didn't start has no messages.
	return string(text)
}

// follow runs cmd. Once ssh has logged in, its messages go to w as they come.
func (l *sshLog) follow(cmd *exec.Cmd, w io.Writer) error {
	ended := make(chan error)
	go func() { ended <- cmd.Run() }()
	for tick := time.Tick(200 * time.Millisecond); ; {
		select {
		case err := <-ended:
			return err
		case <-tick:
			if l.copied > 0 || loggedIn().MatchString(l.read()) {
				l.copyTo(w)
			}
		}
	}
}

// copyTo writes the new whole lines, without those that ssh prints only because novaplan has made it verbose.
func (l *sshLog) copyTo(w io.Writer) {
	text := l.read()
	if end := strings.LastIndexByte(text, '\n') + 1; end > l.copied {
		_, _ = io.WriteString(w, chatter().ReplaceAllString(text[l.copied:end], ""))
		l.copied = end
	}
}
