package names

import (
	"fmt"
	"slices"

	"github.com/agext/levenshtein"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// FindHost returns the host that has a word as its name or address.
func FindHost(hosts []wire.Host, word string) (*wire.Host, error) {
	address := cli.RequoteKey(word)
	if at := slices.IndexFunc(hosts, func(h wire.Host) bool { return h.Name == word || h.Address == address }); at >= 0 {
		return &hosts[at], nil
	}
	e := &wire.Error{
		Code: wire.CodeNotFound, Message: fmt.Sprintf("there is no host %q; `novaplan status` lists the hosts", word),
	}
	least := min(maxTypos, (len(word)-1)/2) + 1
	for i := range hosts {
		if n := levenshtein.Distance(word, hosts[i].Name, nil); n < least {
			least, e.Detail = n, []string{"Did you mean " + hosts[i].Name + "?"}
		}
	}
	return nil, e
}
