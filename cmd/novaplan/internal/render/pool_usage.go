package render

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

// PoolUsage lists what fills the pools that could be read, and then sums each up by kind.
func PoolUsage(w io.Writer, all *wire.PoolUsages, o Options) error {
	if len(all.Pools) == 0 {
		_, err := fmt.Fprintln(w, "No host that was asked has a pool.")
		return err
	}
	t, totals := o.Table(), ""
	t.Row("POOL", "HOST", "KIND", "OF", "TAKES")
	for _, p := range all.Pools {
		if p.Problem != "" {
			continue
		}
		var kinds []string
		host, sums := cmp.Or(p.Host, "shared"), map[string]int64{}
		for _, s := range p.Shares {
			t.Row(p.Name, host, s.Kind, s.Of, phrase.Bytes(s.Bytes))
			sums[s.Kind] += s.Bytes
			if !slices.Contains(kinds, s.Kind) {
				kinds = append(kinds, s.Kind)
			}
		}
		for i, kind := range kinds {
			kinds[i] = kind + " " + phrase.Bytes(sums[kind])
		}
		totals += Printable(fmt.Sprintf("%s (%s) has %s: %s.", p.Name, host, phrase.Bytes(p.Size),
			strings.Join(append(kinds, "free "+phrase.Bytes(p.Free)), ", "))) + "\n"
	}
	_, err := fmt.Fprintf(w, "%s\n%s", t.String(), totals)
	return err
}
