package gitsource

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/platform"
)

// Mirror is a private copy of a Branch. It has no work tree, so git applies no filter and runs no hook. One goroutine
// may fetch, and one may extract.
type Mirror struct {
	Branch
	Dir string // absolute; may be deleted at any time, at the cost of a full fetch

	isForeign bool // it copies a submodule from another server than the branch's
}

// Why Fetch yields no commit.
var (
	ErrUnreachable = errors.New("it can't be fetched")
	ErrNoBranch    = errors.New("the repository has no such branch")
	ErrUnsigned    = errors.New("isn't signed by an allowed key")
)

const mirrorRef = "refs/heads/followed"

// Clone returns the folder in which git finds the fetched commits.
func (m *Mirror) Clone() string { return filepath.Join(m.Dir, "clone") }

// gitDir has the usual name, because git may be configured not to look for bare repositories.
func (m *Mirror) gitDir() string { return filepath.Join(m.Clone(), ".git") }

// Top returns where Extract puts the files of a commit. It never changes, because a spec may have paths in it.
func (m *Mirror) Top() string {
	if m.Path == "" {
		return m.formerFolder()
	}
	return filepath.Join(m.Dir, "commit")
}

// formerFolder is where earlier versions had the branch's path. The specs that they put in force have paths in it.
func (m *Mirror) formerFolder() string { return filepath.Join(m.Dir, "files") }

// Folder returns the branch's path below Top.
func (m *Mirror) Folder() string { return filepath.Join(m.Top(), filepath.FromSlash(m.Path)) }

// Fetch returns the hash of the branch's newest commit, after fetching it and checking its signature.
func (m *Mirror) Fetch(ctx context.Context) (string, error) {
	if err := platform.MkdirPrivate(m.Dir); err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	tip, err := m.askForTip(ctx)
	if err != nil {
		return "", err
	}
	if m.fetchedTip(ctx) != tip {
		if tip, err = m.download(ctx, tip); err != nil {
			return "", fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
	}
	if err := m.verify(ctx, tip); err != nil {
		return "", err
	}
	return tip, nil
}

func (m *Mirror) askForTip(ctx context.Context) (string, error) {
	ref := "refs/heads/" + m.Name
	listing, err := m.run(ctx, nil, "ls-remote", "--heads", "--", m.url, ref)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	for line := range strings.Lines(listing) { // The pattern also matches the end of longer names.
		if hash, name, _ := strings.Cut(strings.TrimSpace(line), "\t"); name == ref {
			return hash, nil
		}
	}
	return "", ErrNoBranch
}

// fetchedTip returns the commit that was fetched last, or "".
func (m *Mirror) fetchedTip(ctx context.Context) string {
	out, _ := git(ctx, m.Clone(), "", "rev-parse", "--verify", "--quiet", mirrorRef+"^{commit}")
	return strings.TrimSpace(string(out))
}

// download fetches the branch and returns its tip, which may be newer than the announced one. After a failure the copy
// is discarded, since a crash may have left it locked or damaged.
func (m *Mirror) download(ctx context.Context, announced string) (string, error) {
	err := m.fetchRefs(ctx, announced, "--", m.url, "+refs/heads/"+m.Name+":"+mirrorRef)
	tip := m.fetchedTip(ctx)
	if err == nil && tip == "" {
		err = errors.New("git has stored no commit")
	}
	if err != nil && ctx.Err() == nil {
		err = errors.Join(err, os.RemoveAll(m.Clone()))
	}
	return tip, err
}

// fetchRefs runs git fetch, after creating a copy that can hold the commit.
func (m *Mirror) fetchRefs(ctx context.Context, commit string, args ...string) error {
	create := []string{"init", "--quiet", "--bare", "--template="}
	if len(commit) == 64 {
		create = append(create, "--object-format=sha256")
	}
	if _, err := m.run(ctx, nil, append(create, m.gitDir())...); err != nil {
		return err
	}
	_, err := m.run(ctx, nil, append([]string{
		"--git-dir", m.gitDir(), "fetch", "--progress", "--no-tags", "--no-recurse-submodules",
	}, args...)...)
	return err
}

// verify checks the signature of a commit, if signatures are required. Keys that the machine trusts for other purposes
// don't count.
func (m *Mirror) verify(ctx context.Context, commit string) error {
	if m.AllowedSigners == "" && m.GPGHome == "" {
		return nil
	}
	args := []string{"--git-dir", m.gitDir(), "-c", "gpg.x509.program=false",
		"-c", "gpg.ssh.allowedSignersFile=" + cmp.Or(m.AllowedSigners, os.DevNull)}
	if m.GPGHome == "" {
		args = append(args, "-c", "gpg.openpgp.program=false")
	}
	_, err := m.run(ctx, []string{"GNUPGHOME=" + m.GPGHome}, append(args, "verify-commit", commit)...)
	if _, isSilent := errors.AsType[*exec.ExitError](err); isSilent {
		return fmt.Errorf("commit %.12s %w", commit, ErrUnsigned)
	} else if err != nil {
		return fmt.Errorf("commit %.12s %w: %w", commit, ErrUnsigned, err)
	}
	return nil
}

// silenceLimit is how long git may run without reporting progress.
const silenceLimit = 2 * time.Minute

var errSilent = fmt.Errorf("git has made no progress for %v", silenceLimit)

// run runs git with this machine's configuration and keys, but without hooks and questions. It returns the output.
func (m *Mirror) run(ctx context.Context, env []string, args ...string) (string, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	messages := &progressLog{silence: time.AfterFunc(silenceLimit, func() { cancel(errSilent) })}
	defer messages.silence.Stop()
	if m.isForeign { // These may give the branch's password or token to whichever server asks.
		args = append([]string{"-c", "credential.helper=", "-c", "http.extraHeader="}, args...)
		env = append(env, "GIT_ASKPASS=false")
	}
	cmd := exec.CommandContext(ctx, "git", append([]string{
		"-c", "core.hooksPath=" + os.DevNull, "-c", "core.fsmonitor=false",
		"-c", "gc.autoDetach=false", "-c", "maintenance.autoDetach=false",
	}, args...)...)
	platform.KillWithChildren(cmd)
	cmd.Dir, cmd.Stderr, cmd.WaitDelay = m.Dir, messages, time.Second
	cmd.Env = slices.Concat(slices.DeleteFunc(os.Environ(), pointsToRepository), env, []string{
		"GIT_ALLOW_PROTOCOL=" + protocols, "GIT_CEILING_DIRECTORIES=" + filepath.Dir(m.Dir), "LC_ALL=C",
		"GIT_TERMINAL_PROMPT=0", "GCM_INTERACTIVE=never", "SSH_ASKPASS=false", "SSH_ASKPASS_REQUIRE=force",
	})
	out, err := cmd.Output()
	switch said := messages.summary(m.Branch); {
	case err == nil, errors.Is(err, exec.ErrWaitDelay): // A shared connection of ssh may outlive git.
		return string(out), nil
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case errors.Is(err, exec.ErrNotFound):
		return "", errors.New("git isn't installed")
	case said != "":
		return "", fmt.Errorf("git says %.300q", said)
	}
	return "", err
}

// pointsToRepository reports whether an entry of the environment selects a repository, as those of a git hook do.
func pointsToRepository(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	return slices.Contains([]string{
		"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_OBJECT_DIRECTORY", "GIT_NAMESPACE",
		"GIT_ALTERNATE_OBJECT_DIRECTORIES", "GIT_QUARANTINE_PATH",
	}, name)
}

// progressLog keeps the end of git's messages, and restarts a timer at each.
type progressLog struct {
	silence *time.Timer
	tail    []byte
}

func (l *progressLog) Write(p []byte) (int, error) {
	const most = 8 << 10
	l.silence.Reset(silenceLimit)
	l.tail = append(l.tail, p...)
	if len(l.tail) > most {
		_, l.tail, _ = bytes.Cut(l.tail[len(l.tail)-most:], []byte("\n"))
	}
	return len(p), nil
}

// summary returns the last lines up to git's first fatal error, without progress reports.
func (l *progressLog) summary(b Branch) string {
	var lines []string
	for line := range strings.Lines(b.withoutLogin(string(l.tail))) {
		line, isFatal := strings.CutPrefix(strings.TrimSpace(line), "fatal: ")
		if line != "" && !strings.Contains(line, "\r") && !strings.Contains(line, "askpass") {
			lines = append(lines, line)
		}
		if isFatal {
			break
		}
	}
	return strings.Join(lines[max(0, len(lines)-2):], " ")
}
