package roll

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
)

const (
	pollInterval = time.Second
	// cutOffGrace is how long a host may run on after its command was cut off, or a quarter of the timeout if that is
	// longer. After that the reboot wasn't the cause.
	cutOffGrace = 2 * time.Minute
)

// service has empty hosts serviced, all at once, and waits until they are back.
func (d *driver) service(ctx context.Context, hosts []wire.RollHost) error {
	switch {
	case len(hosts) == 0:
		return nil
	case d.opts.Command == "":
		if err := d.awaitConfirmation(ctx, hosts); err != nil {
			return err
		}
		return d.awaitReturn(ctx, names(hosts), nil)
	case d.opts.Simulate: // The command would reach the real machine of that name.
		d.c.Notef("With -simulate the command is not run.")
		return d.awaitReturn(ctx, names(hosts), nil)
	}
	results, err := d.runCommands(ctx, hosts)
	if err != nil {
		return err
	}
	var serviced []string
	var failure error
	cutOff := map[string]error{}
	for k, h := range hosts {
		if err := results[k]; err == nil || mayBeCutOff(err) && !d.roll.NoReboot {
			serviced, cutOff[h.Name] = append(serviced, h.Name), err
		} else {
			failure = errors.Join(failure, fmt.Errorf("the command failed for %s: %w", h.Name, err))
		}
	}
	return errors.Join(failure, d.awaitReturn(ctx, serviced, cutOff))
}

// runCommands returns the result for each host. An interrupt ends only the wait: the terminal sends Ctrl-C to the
// commands itself, and otherwise an upgrade is better left to finish.
func (d *driver) runCommands(ctx context.Context, hosts []wire.RollHost) ([]error, error) {
	results, lines, ended := make([]error, len(hosts)), make(chan string), make(chan struct{}, len(hosts))
	for k, h := range hosts {
		go func() {
			results[k] = d.runCommand(h, func(line string) {
				select {
				case lines <- h.Name + " | " + line:
				case <-ctx.Done():
				}
			})
			ended <- struct{}{}
		}()
	}
	for running := len(hosts); running > 0; {
		select {
		case line := <-lines:
			d.c.Notef("%s", line)
		case <-ended:
			running--
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return results, nil
}

func (d *driver) awaitConfirmation(ctx context.Context, hosts []wire.RollHost) error {
	task := "Service and reboot"
	if d.roll.NoReboot {
		task = "Service"
	}
	answer, err := d.c.Ask(ctx, fmt.Sprintf("\n%s %s now. Then type yes to go on; anything else stops here: ",
		task, strings.Join(names(hosts), ", ")), "-run takes a command")
	if err == nil && answer != "yes" {
		err = cli.ExitCode(cli.ExitFailure)
	}
	return err
}

// awaitEarlier waits for the hosts that an earlier command has left in service. One that turns out not to have rebooted
// is drained and serviced again.
func (d *driver) awaitEarlier(ctx context.Context) error {
	for deadline := time.Now().Add(d.opts.Timeout); len(d.hostsAt(state.RollEmpty)) > 0; {
		err := d.check(ctx, names(d.hostsAt(state.RollEmpty)), deadline)
		switch {
		case err != nil:
		case slices.ContainsFunc(d.roll.Hosts, func(h wire.RollHost) bool { return h.Waits == planner.NotRebooted }):
			err = d.step(ctx, planner.RollResume, wire.RollRequest{})
		default:
			err = d.pause(ctx, deadline)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitReturn waits until the named hosts are back. cutOff has the errors of commands that a reboot may have ended.
func (d *driver) awaitReturn(ctx context.Context, hosts []string, cutOff map[string]error) error {
	for began := time.Now(); len(hosts) > 0; {
		if err := d.check(ctx, hosts, began.Add(d.opts.Timeout)); err != nil {
			return err
		}
		for _, h := range d.roll.Hosts {
			switch at := slices.Index(hosts, h.Name); {
			case at < 0:
			case h.Stage == string(state.RollBack):
				d.c.Notef("%s is back and healthy after %s.", h.Name, render.Age(time.Since(began)))
				hosts = slices.Delete(hosts, at, at+1)
			case h.Waits == planner.NotRebooted && cutOff[h.Name] != nil &&
				time.Since(began) > min(max(cutOffGrace, d.opts.Timeout/4), d.opts.Timeout):
				return fmt.Errorf("the command failed for %s, which %s: %w; -timeout gives a slow shutdown longer",
					h.Name, h.Waits, cutOff[h.Name])
			}
		}
		if err := d.pause(ctx, began.Add(d.opts.Timeout)); err != nil {
			return err
		}
	}
	return nil
}

// check asks whether hosts are back.
func (d *driver) check(ctx context.Context, hosts []string, deadline time.Time) error {
	return d.retryStep(ctx, planner.RollCheck, hosts, deadline)
}

// retryStep takes a step. It waits for a server that is away with its host, or hands leadership over before that.
func (d *driver) retryStep(ctx context.Context, step planner.RollStep, hosts []string, deadline time.Time) error {
	for {
		err := d.step(ctx, step, wire.RollRequest{Hosts: hosts})
		refusal, isRefusal := errors.AsType[*wire.Error](err)
		if err == nil || !d.session.Remote || time.Now().After(deadline) ||
			isRefusal && refusal.Code != wire.CodeUnavailable && refusal.Code != wire.CodeNoLeader {
			return err
		}
		if isRefusal {
			d.say("the servers", "are changing their leader")
		} else {
			d.say("the server", "doesn't answer")
		}
		if err := loop.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// pause says what hosts are waiting for, if anything, and gives them a moment. After the deadline that is an error.
func (d *driver) pause(ctx context.Context, deadline time.Time) error {
	waiting := slices.DeleteFunc(slices.Clone(d.roll.Hosts), func(h wire.RollHost) bool { return h.Waits == "" })
	if len(waiting) == 0 {
		return nil
	}
	for _, h := range waiting {
		d.say(h.Name, h.Waits)
	}
	if h := waiting[0]; time.Now().After(deadline) {
		e := &wire.Error{Code: wire.CodeFailed, Message: fmt.Sprintf("%s %s after %s", h.Name, h.Waits, d.opts.Timeout),
			Detail: []string{"`novaplan doctor` checks it, and -timeout gives it longer."}}
		if h.Waits == planner.NotRebooted {
			e.Detail = []string{
				"A restart of libvirt doesn't count. If no reboot is to follow, say so with -no-reboot.",
			}
		}
		return e
	}
	return loop.Sleep(ctx, pollInterval)
}

func (d *driver) say(subject, state string) {
	if d.said[subject] != state {
		d.said[subject] = state
		d.c.Notef("Waiting: %s %s.", subject, state)
	}
}
