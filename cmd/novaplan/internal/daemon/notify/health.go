package notify

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/textproto"
	"os/exec"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
)

// The record has the receivers that keep failing, so that status, doctor, the other receivers and the next leader know
// of them. A site with no receiver left is noticed by the heartbeat that stays away.

const (
	failuresUntilFailing = 3           // in a row
	maxViewAge           = time.Minute // of a leader that sends a heartbeat
)

// noteHealth follows an attempt.
func (c *courier) noteHealth(hasArrived bool, err error) {
	if hasArrived {
		c.verdict = new("")
	} else if c.size.failures >= failuresUntilFailing {
		c.verdict = new(describeFailure(err))
	}
}

// describeFailure leaves out the receiver's address and words, which may be secrets: any viewer reads the result.
func describeFailure(err error) string {
	if r, ok := errors.AsType[*refusal](err); ok {
		return fmt.Sprintf("it answers with the HTTP status %d", r.status)
	}
	if answer, ok := errors.AsType[*textproto.Error](err); ok {
		return fmt.Sprintf("the mail server answers with the code %d", answer.Code)
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "its certificate isn't accepted"
	}
	if errors.Is(err, errTimeout) {
		return errTimeout.Error()
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "its program ends with " + exit.String()
	}
	return "it can't be reached, or refuses the server"
}

// shareHealth brings the last verdict into the record.
func (c *courier) shareHealth(ctx context.Context) {
	st := c.Node.State()
	recorded := attention.FindFailingReceivers(st)[c.Name]
	if c.verdict == nil || *c.verdict == recorded {
		c.verdict = nil
		return
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	note := attention.NoteFailingReceiver(st, c.Name, *c.verdict)
	_, _ = c.Node.Propose(ctx, state.Command{NoteDelivery: note}) // The next turn sees whether it has worked.
}

// addProbe gives a failing receiver something to accept, if the news for it has ended meanwhile.
func (c *courier) addProbe(d *draft, st state.State) {
	hasArrived := c.verdict != nil && *c.verdict == ""
	if len(d.Notices) == 0 && len(c.Kinds) > 0 && !hasArrived && attention.FindFailingReceivers(st)[c.Name] != "" {
		k := attention.ReceiverKey(c.Name)
		d.add(Notice{
			Kind: k.Kind, Status: resolved, Subject: k.Subject, Text: attention.DescribeEnd(st, k), At: d.Timestamp,
		})
	}
}

// listWorking returns the receivers of notices that aren't known to fail.
func (c *courier) listWorking() []Receiver {
	failing := attention.FindFailingReceivers(c.Node.State())
	return slices.DeleteFunc(slices.Clone(c.all), func(r Receiver) bool {
		return len(r.Kinds) == 0 || failing[r.Name] != ""
	})
}

// isFor reports whether the beginning of a condition is told to this receiver. That another one fails passes its
// filters, unless a working receiver takes that anyway.
func (c *courier) isFor(key string, found condition) bool {
	k := splitKey(key)
	takes := func(r Receiver) bool { return r.takes(k.Kind, found.severity) }
	if k.Kind != attention.ReceiverFailing {
		return takes(c.Receiver)
	}
	return k != attention.ReceiverKey(c.Name) && (takes(c.Receiver) ||
		len(c.Kinds) > 0 && !slices.Contains(c.Except, k.Kind) && !slices.ContainsFunc(c.listWorking(), takes))
}

// beat sends a heartbeat if one is due. It says that trouble would be told, so there is none while this member can't
// look for trouble, or while all receivers of notices fail.
func (c *courier) beat(ctx context.Context, term uint64) {
	isMute := slices.ContainsFunc(c.all, func(r Receiver) bool { return len(r.Kinds) > 0 }) && len(c.listWorking()) == 0
	if v := c.followed; c.Heartbeat == 0 || time.Now().Before(c.beatAt) || isMute || v.term != term ||
		time.Since(v.at) > maxViewAge {
		return
	}
	m := c.newMessage()
	m.add(Notice{
		Kind: heartbeat, Status: happened, Subject: "server " + c.Member, Text: "it leads, and watches the fleet",
		At: m.Timestamp, Severity: wire.SeverityInfo,
	})
	m.seal(c.Name, m.Timestamp)
	c.beatAt = time.Now().Add(c.Heartbeat)
	if !c.deliver(ctx, m, nil) && c.retryAt.Before(c.beatAt) {
		c.beatAt = c.retryAt
	}
}

// FindUntold returns the kinds whose critical notices no receiver takes.
func FindUntold(receivers []Receiver) []Kind {
	return slices.DeleteFunc(attention.Kinds(), func(k Kind) bool {
		return !attention.CanBeCritical(k) || slices.ContainsFunc(receivers, func(r Receiver) bool { return r.wants(k) })
	})
}
