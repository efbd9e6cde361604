package render

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

// Stacks writes a table of stacks with their usage and quotas. There must be at least one.
func Stacks(w io.Writer, all *wire.Stacks, o Options) error {
	t := o.ProseTable()
	heading := []string{"STACK", "REVISION"}
	for _, use := range all.Stacks[0].Usage {
		heading = append(heading, strings.ToUpper(use.Resource))
	}
	t.Row(append(heading, "NOTE")...)
	for _, s := range all.Stacks {
		row, notes := []string{s.Name, fmt.Sprint(s.Revision)}, []string(nil)
		if !s.Tenant {
			notes = append(notes, "has the hosts")
		}
		if s.Owner == wire.OwnerAPI {
			notes = append(notes, "owned by API clients")
		}
		if s.Revision == 0 {
			row[1], notes = "-", append(notes, "not applied")
		}
		if s.QuotaSet != nil {
			notes = append(notes, "quota set through the API by "+s.QuotaSet.By)
		}
		for _, use := range s.Usage {
			text := resourceAmount(use.Resource, use.Used)
			if use.Limit != nil {
				text += "/" + resourceAmount(use.Resource, *use.Limit)
				if use.Used > *use.Limit {
					notes = append(notes, "over its quota of "+use.Resource)
				}
			}
			row = append(row, text)
		}
		t.Row(append(row, strings.Join(notes, ", "))...)
	}
	_, err := io.WriteString(w, t.String())
	return err
}

// resourceAmount writes sizes exactly, as a quota block does.
func resourceAmount(resource string, n int64) string {
	if n == 0 || !slices.Contains([]string{"ram", "disk", "trash", "spec_size"}, resource) {
		return fmt.Sprint(n)
	}
	return phrase.Exact(n, "MiB", "GiB", "TiB")
}
