package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/fleetconfig"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/spec/lang/gitsource"
)

// fleetConfigProblems returns what this member lacks to carry out the fleet's blocks, as fitness.Check wants it. It
// looks at local files, but contacts nobody. Archives that fail are reported by their task.
func (s *server) fleetConfigProblems() []string {
	now := s.fleet.inForce()
	problems := slices.Clone(now.Problems)
	add := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	if repo := now.Repository; repo != nil {
		problems = append(problems, lacksForSignatures(repo)...)
		if err := s.fleet.unreachable.Load(); err != nil && s.node.Term() == 0 {
			add("it couldn't follow %s: %s\nsee to it that git ls-remote reads the repository there without a "+
				"question, for the user that runs novaplan", repo, strings.Join(strings.Fields((*err).Error()), " "))
		}
		if s.conf.SpecDir != "" {
			add("its spec_dir is ignored, because the fleet follows a repository\nremove spec_dir from its " +
				"server.hcl and restart it, or run `novaplan operator config delete repository`")
		}
	}
	for _, r := range now.Receivers {
		if c, ok := r.Transport.(*notify.Command); ok && !canRun(c.Program) {
			add("it can't run %s for notify %q\ninstall the program there", c.Program, r.Name)
		}
	}
	return problems
}

func canRun(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

// lacksForSignatures returns what keeps this member from checking signatures. It would refuse every commit.
func lacksForSignatures(repo *config.Repository) (problems []string) {
	const lack = "it can't check the signatures of commits without %s\n%s"
	for _, path := range []string{repo.AllowedSigners, repo.GPGHome} {
		if _, err := os.Stat(path); path != "" && err != nil {
			problems = append(problems, fmt.Sprintf(lack, path, "copy that from another server"))
		}
	}
	if (repo.AllowedSigners != "" || repo.Signers != nil) && !canRun("ssh-keygen") {
		problems = append(problems, fmt.Sprintf(lack, "ssh-keygen", "install OpenSSH's client there"))
	}
	if repo.GPGHome != "" && !canRun("gpg") {
		problems = append(problems, fmt.Sprintf(lack, "gpg", "install GnuPG there"))
	}
	return problems
}

// The time between two probes of the repository, after a success and otherwise.
const (
	probeInterval      = 10 * time.Minute
	probeRetryInterval = 30 * time.Second
)

// probeRepository has a follower try the repository now and then, until ctx ends. Only that shows whether it has git,
// the path, a deploy key and the forge's host key. The leader's fetches speak for themselves.
func (s *server) probeRepository(ctx context.Context) {
	fleetconfig.Follow(ctx, s.fleet.keeper.Load(), repositoryOf, func(ctx context.Context, repo *config.Repository) {
		defer s.fleet.unreachable.Store(nil)
		for wait := time.Duration(0); loop.Sleep(ctx, wait) == nil; {
			wait = probeRetryInterval
			if s.node.Term() != 0 {
				s.fleet.unreachable.Store(nil)
				continue
			}
			mirror, err := s.mirrorOf(repo)
			if err == nil {
				err = mirror.Probe(ctx)
			}
			task.Report(ctx, err)
			if err == nil || errors.Is(err, gitsource.ErrNoBranch) { // That is not this member's fault.
				s.fleet.unreachable.Store(nil)
				wait = probeInterval
			} else if ctx.Err() == nil && s.fleet.unreachable.Swap(&err) == nil {
				s.log.Warn("this server couldn't follow the branch if it led", "repository", repo.URL(), "error", err)
			}
		}
	})
}
