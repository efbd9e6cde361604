package sim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/platform"
)

const (
	holdsName = "holds" // the folder beside the journal that has a folder for each hold
	holdPoll  = 5 * time.Millisecond
)

// hold is the path of a folder that keeps calls waiting. Each call that it matches creates a file in it, and waits
// until that file is gone. Holds aren't journalled, because other processes change them while the journal is locked.
type hold string

func holdIn(dir, host, method string) hold {
	return hold(filepath.Join(dir, holdsName, url.QueryEscape(host+" "+method)))
}

// DoIn executes one line of the fault language on the hosts whose journal is in dir. The verbs hold, await and release
// work whether or not a process has them open, and await waits until ctx ends. The other verbs open the hosts.
func DoIn(ctx context.Context, dir, line string) error {
	words := strings.Fields(line)
	if len(words) > 0 && isAboutHolds(words[0]) {
		if err := doToHold(ctx, dir, words[0], words[1:]); err != nil {
			return fmt.Errorf("simulated fault %q: %w", line, err)
		}
		return nil
	}
	w, err := Open(dir, Options{})
	if err != nil {
		return err
	}
	return errors.Join(w.Do(line), w.Close())
}

func isAboutHolds(verb string) bool { return verb == "hold" || verb == "await" || verb == "release" }

func doToHold(ctx context.Context, dir, verb string, args []string) (err error) {
	calls := 0
	if len(args) == 3 && verb != "hold" {
		if calls, err = strconv.Atoi(args[2]); err != nil || calls < 1 {
			return fmt.Errorf("%q is not a number of calls", args[2])
		}
	} else if len(args) != 2 {
		return errors.New("want HOST METHOD, and with await or release at most a number of calls")
	}
	switch h := holdIn(dir, args[0], args[1]); {
	case verb == "hold":
		return os.MkdirAll(string(h), 0o700)
	case verb == "await":
		_, err = h.await(ctx, max(calls, 1))
	case calls > 0:
		err = h.releaseCalls(ctx, calls)
	default:
		err = h.end()
	}
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("there is no such hold")
	}
	return err
}

// await returns the files of n waiting calls, once there are so many.
func (h hold) await(ctx context.Context, n int) ([]os.DirEntry, error) {
	for {
		calls, err := os.ReadDir(string(h))
		if err != nil {
			return nil, err
		}
		if len(calls) >= n {
			return calls[:n], nil
		}
		if err := loop.Sleep(ctx, holdPoll); err != nil {
			return nil, fmt.Errorf("%d of %d calls wait: %w", len(calls), n, err)
		}
	}
}

// releaseCalls awaits n calls and lets them pass. The hold stays for the others.
func (h hold) releaseCalls(ctx context.Context, n int) error {
	calls, err := h.await(ctx, n)
	for _, call := range calls {
		err = errors.Join(err, os.RemoveAll(filepath.Join(string(h), call.Name())))
	}
	return err
}

// end lets all calls pass, at one moment: it moves the folder away before it empties it.
func (h hold) end() error {
	away, err := os.MkdirTemp(filepath.Dir(string(h)), "ended")
	if err != nil {
		return err
	}
	defer os.RemoveAll(away)
	return platform.Rename(string(h), filepath.Join(away, "hold"))
}

// matches reports whether the hold applies to a call.
func (h hold) matches(host, method string) bool {
	text, _ := url.QueryUnescape(filepath.Base(string(h))) // Folders with other names hold nothing.
	heldHost, heldMethod, ok := strings.Cut(text, " ")
	return ok && Fault{Host: heldHost, Method: heldMethod}.matches(host, method)
}

// listHolds returns the holds on the hosts in dir. Usually there is no folder for them.
func listHolds(dir string) (holds []hold) {
	entries, _ := os.ReadDir(filepath.Join(dir, holdsName))
	for _, e := range entries {
		holds = append(holds, hold(filepath.Join(dir, holdsName, e.Name())))
	}
	return holds
}

// forgetHeldCalls removes the files of calls that ended with an earlier process. The holds stay.
func forgetHeldCalls(dir string) {
	for _, h := range listHolds(dir) {
		calls, _ := os.ReadDir(string(h)) // The hold may have ended meanwhile.
		for _, call := range calls {
			_ = os.Remove(filepath.Join(string(h), call.Name()))
		}
	}
}

// passHolds waits until every hold that matches a call has released it. A call whose caller gives up meanwhile has no
// effect, and returns ErrUnknown.
func (c *conn) passHolds(ctx context.Context, method string) error {
	if c.world.journal == nil || c.direct || c.faultDecided {
		return nil
	}
	for _, h := range listHolds(c.world.journal.dir) {
		if !h.matches(c.name, method) {
			continue
		}
		if err := c.passHold(ctx, h, method); err != nil {
			return err
		}
	}
	return nil
}

func (c *conn) passHold(ctx context.Context, h hold, method string) error {
	file, err := os.CreateTemp(string(h), "call")
	if err == nil {
		defer os.Remove(file.Name())
		err = file.Close()
	}
	for err == nil {
		if err := c.sleep(ctx, method, nil, holdPoll); err != nil {
			return err
		}
		_, err = os.Stat(file.Name())
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return c.unknownOutcome(method, err.Error())
}
