package names

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/phrase"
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
	typos := func(h wire.Host) int { return phrase.Typos(word, h.Name) }
	if best, found := phrase.Nearest(hosts, min(maxTypos, (len(word)-1)/2), typos); found {
		e.Detail = []string{"Did you mean " + best.Name + "?"}
	}
	return nil, e
}
