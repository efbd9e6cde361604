package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/advise"
)

// Copies describes the copies of an instance, the newest first. Unless one is chosen, each has the command to keep it.
func Copies(all *wire.Copies, chosen *wire.Copy) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s\n", all.Address, all.Why)
	newest := max(0, slices.IndexFunc(all.Copies, func(c wire.Copy) bool { return c.Newest }))
	for i := range all.Copies {
		c := &all.Copies[(newest+i)%len(all.Copies)]
		fmt.Fprintf(&b, "\n%s: %s\n", c.Name, c.Origin)
		if c.ID != wire.NoCopy {
			writeCopy(&b, c)
		}
		if c.Refusal != "" {
			fmt.Fprintf(&b, "  It can't be kept: %s.\n", c.Refusal)
		} else if chosen == nil && len(all.Obstacles) == 0 {
			fmt.Fprintf(&b, "  To choose it: %s\n", advise.Command("resolve %s -keep %s", all.Address, c.Name))
		}
	}
	if all.Verdict != "" {
		fmt.Fprintf(&b, "\n%s\n", all.Verdict)
	}
	if chosen != nil && len(chosen.Effects) > 0 && len(all.Obstacles) == 0 {
		fmt.Fprintf(&b, "\nIf you keep %s:\n  %s\n", chosen.Name, strings.Join(chosen.Effects, "\n  "))
	}
	return b.String()
}

func writeCopy(b *strings.Builder, c *wire.Copy) {
	integrity := c.Integrity
	if integrity == wire.CopyUnknown {
		integrity = "MAY BE INCOMPLETE"
	}
	fmt.Fprintf(b, "  domain     %s\n  disks      %s\n", c.Domain, integrity)
	for _, f := range c.Files {
		note := "last write unknown"
		if f.Missing {
			note = "MISSING"
		} else if !f.Written.IsZero() {
			note = "last written " + f.Written.UTC().Format(time.DateTime) + " UTC"
		}
		fmt.Fprintf(b, "  %-10s %s, %s\n", f.Role, Printable(f.Path), note)
	}
}
