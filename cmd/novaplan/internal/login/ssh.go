package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/loop"
)

// SSH is one login to a guest.
type SSH struct {
	User    string        // "" leaves it to ssh
	Jump    string        // as for ssh -J; "" lets the network decide, and "none" forbids it
	Options []string      // further arguments of ssh, which go before novaplan's own settings
	Command []string      // none for a shell
	Wait    time.Duration // for the guest to answer
	Quiet   bool          // as for ssh -q, which ssh itself doesn't get, because its messages are needed

	// Find returns the guest as it was last seen, or with fresh after asking its host.
	Find func(ctx context.Context, fresh bool) (*Guest, error)

	deadline time.Time
	closed   map[string]error // the jump hosts that don't let the user through, with the reason
}

// silence is the reason why a guest can't be reached yet. Nothing has run in it.
type silence string

func (s silence) Error() string { return string(s) }

// lookEvery is how many rounds pass between two looks at a guest that runs and has an address. Each observes the fleet.
const lookEvery = 10

// usualBoot is how long a guest may be silent before the reason is of interest.
const usualBoot = 30 * time.Second

// Run waits until the guest answers, and runs ssh to its end. ssh's exit status is returned as a cli.ExitCode.
func (s *SSH) Run(ctx context.Context, c *cli.Context) (err error) {
	s.deadline, s.closed = time.Now().Add(s.Wait), map[string]error{}
	var g *Guest
	for round := 0; ; round++ {
		if round%lookEvery <= 1 || g.IP == "" || g.State != "running" {
			if g, err = s.Find(ctx, round > 0); err != nil {
				return err
			}
		}
		if round == 0 && (g.IP == "" || g.Wanted != "running" || g.refusal() != nil) {
			continue // What was last seen may be outdated.
		}
		if err := g.refusal(); err != nil {
			return err
		}
		err = s.tryAll(ctx, c, g, round)
		why, isSilent := errors.AsType[silence](err)
		switch {
		case !isSilent:
			return err
		case round == 0:
			continue
		case !time.Now().Before(s.deadline):
			return s.giveUp(g, why)
		}
		if !s.Quiet {
			s.noteWait(c, g, why)
		}
		if err := loop.Sleep(ctx, time.Duration(min(round, 3))*time.Second); err != nil {
			return err
		}
	}
}

func (s *SSH) noteWait(c *cli.Context, g *Guest, why error) {
	c.NoteOnce(fmt.Sprintf("Waiting for %s to answer...", g.Address))
	if time.Until(s.deadline) < s.Wait-usualBoot {
		c.NoteOnce(fmt.Sprintf("Still waiting: %v", why))
	}
	for _, line := range s.describeClosed() {
		c.NoteOnce(line)
	}
}

// tryAll tries each way to the guest once.
func (s *SSH) tryAll(ctx context.Context, c *cli.Context, g *Guest, round int) error {
	if g.IP == "" {
		return silence(cmp.Or(g.NoAddress, "its address isn't known yet"))
	}
	jumps := []string{s.Jump}
	if s.Jump == "" {
		jumps = g.jumps()
	}
	var silent error
	for _, jump := range jumps {
		if s.closed[jump] != nil {
			continue
		}
		// A firewall's silence mustn't delay the next way for long. A jump host may first ask for a password.
		timeout := time.Duration(3*min(round+1, 10)) * time.Second
		if jump != direct {
			timeout = 30 * time.Second
		}
		err := s.try(ctx, c, g, jump, min(timeout, max(time.Until(s.deadline), 5*time.Second)))
		if _, ok := errors.AsType[silence](err); ok {
			silent = err
		} else if _, ok := errors.AsType[closedJump](err); ok {
			s.closed[jump] = err
		} else {
			return err
		}
	}
	if silent != nil {
		return silent
	}
	e := &wire.Error{Message: "there is no way to " + g.Address, Detail: s.describeClosed()}
	if len(jumps) == 0 {
		e.Detail = []string{"It is on a libvirt network of its host, and this machine has one with the same addresses."}
	}
	e.Detail = append(e.Detail,
		"Name a machine that reaches "+g.IP+" with -jump [USER@]HOST, or connect directly with -jump none.")
	return e
}

func (s *SSH) describeClosed() (lines []string) {
	for _, jump := range slices.Sorted(maps.Keys(s.closed)) {
		lines = append(lines, fmt.Sprintf("The way through %s is closed: %v", jump, s.closed[jump]))
	}
	return lines
}

// giveUp returns the error of a guest that hasn't answered in time.
func (s *SSH) giveUp(g *Guest, why error) error {
	e := &wire.Error{Message: fmt.Sprintf("%s can't be reached: %v", g.Address, why), Detail: s.describeClosed()}
	advice := func(applies bool, text string) {
		if applies {
			e.Detail = append(e.Detail, text)
		}
	}
	advice(g.IP != "" && g.Closed, "Its security groups must admit TCP port 22 from where you connect.")
	advice(g.IP != "" && g.NetworkKind == "macvtap", "A guest on a macvtap can't be reached from its own host.")
	advice(g.IP != "", "If only another machine reaches that address, name it with -jump [USER@]HOST.")
	advice(g.State == "running" || g.State == "rescued",
		advise.Command("console -log %s", g.Address)+" shows how far it has booted, and -wait sets how long to wait.")
	return e
}
