// Package planted has decisions on the text of errors. TestNoDecisionOnMessages must find exactly the marked lines.
package planted

import (
	"bytes"
	"fmt"
	"regexp"
	text "strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

type note struct{ Message, kept string }

func lowered(err error) string { return text.ToLower(err.Error()) }

func mentions(s string) bool { return text.Contains(s, "busy") } // found

func decide(err error, raw golibvirt.Error, answer reply.Error, failure *hypervisor.SubdriverError) []any {
	n := note{kept: "host: " + raw.Message}
	copied := answer.Message
	isBusy := func(s string) bool { return s == "busy" } // found

	switch copied { // found
	case "busy":
	}
	return []any{
		text.Contains(err.Error(), "busy"),                  // found
		raw.Message == "busy",                               // found
		text.HasPrefix(failure.Detail, "busy"),              // found
		text.Index(fmt.Sprintf("%v", err), "busy"),          // found
		regexp.MustCompile("busy").FindString(lowered(err)), // found
		bytes.Contains([]byte(n.kept), nil),                 // found
		map[string]bool{}[copied[:4]],                       // found
		raw.Code == 1,                                       // found
		mentions(copied), isBusy(copied),
		text.Contains(n.Message, "not an error's"),
		fmt.Errorf("shown: %s", text.TrimSpace(copied)),
		copied != "",
		answer.Code == golibvirt.ErrNoDomain,
	}
}
