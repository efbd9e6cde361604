package render

import (
	"fmt"
	"io"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

// Trash lists the entries of the trash, with the command that restores each.
func Trash(w io.Writer, all *wire.Wastes, o Options) error {
	if len(all.Trash) == 0 {
		_, err := fmt.Fprintln(w, "The trash is empty.")
		return err
	}
	t := o.Table()
	var sum int64
	t.Row("OF", "NAME", "WHAT IT IS", "TAKES", "HOST", "KEPT UNTIL", "GUEST", "TO BRING IT BACK")
	guest := GuestColumn(all.Trash, func(t *wire.TrashItem) (string, string) { return t.Address, t.Guest })
	for i := range all.Trash {
		one := &all.Trash[i]
		sum += one.Bytes
		host, back := one.HostName, "`"+one.Back+"`"
		if one.Shared {
			host = "shared"
		}
		if one.Back == "" {
			back = "(" + one.Why + ")"
		} else if one.Why != "" {
			back += ", " + one.Why
		}
		t.Row(one.Address, one.Name, one.What, phrase.Bytes(one.Bytes), host, keptUntil(one.Expires, one.Held),
			guest(one), back)
	}
	_, err := fmt.Fprintf(w, "%s\n%s in all.\n", t.String(), phrase.Bytes(sum))
	return err
}

func keptUntil(expires time.Time, held bool) string {
	if held {
		return "when purged"
	}
	return expires.Local().Format("2006-01-02 15:04")
}
