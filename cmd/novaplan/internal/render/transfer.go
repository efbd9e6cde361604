package render

import (
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

// Transfer describes the progress of a copy: "12 GiB of 33 GiB, 112 MiB/s, 3 min left".
func Transfer(t *wire.Transfer) string {
	if t.Done == 0 && t.Remaining == 1 { // libvirt reports this for a mirror that has no figures yet.
		return "preparing"
	}
	text := phrase.Bytes(t.Done)
	if t.Remaining > 0 {
		text += " of " + phrase.Bytes(t.Done+t.Remaining)
	}
	if t.Rate > 0 {
		text += ", " + phrase.Bytes(t.Rate) + "/s"
	}
	if t.SecondsLeft > 0 {
		text += ", " + Duration(int(t.SecondsLeft)) + " left"
	}
	if t.DirtyRate > 0 {
		text += "; its guest writes " + phrase.Bytes(t.DirtyRate) + "/s"
	}
	return text
}

// IsTransferDue reports whether a log should get another line about a copy. The pause between lines is a tenth of the
// time so far, from ten seconds to five minutes.
func IsTransferDue(begun, shown, now time.Time) bool {
	pause := min(max(now.Sub(begun)/10, 10*time.Second), 5*time.Minute)
	return now.Sub(begun) >= pause && now.Sub(shown) >= pause
}

// pendingState returns the phase of an operation, and why it waits or how far its copy is.
func pendingState(p *wire.Pending) string {
	if p.Waits != "" {
		return p.Phase + " (" + Printable(p.Waits) + ")"
	}
	if p.Transfer == nil {
		return p.Phase
	}
	return p.Phase + " (" + Printable(p.Transfer.Step) + ": " + Transfer(p.Transfer) + ")"
}
