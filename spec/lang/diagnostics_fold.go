package lang

import (
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/internal/alike"
)

// foldWarnings replaces the warnings of one cause with the first, which then counts them and gives their positions.
func foldWarnings(diags hcl.Diagnostics) (folded hcl.Diagnostics) {
	for _, group := range alike.Group(diags, warningKey) {
		if len(group) == 1 || group[0].Severity != hcl.DiagWarning || group[0].Subject == nil {
			folded = append(folded, group...)
			continue
		}
		first := *group[0]
		first.Summary += alike.Count(len(group))
		first.Detail += fmt.Sprintf("\n\nAlso at %s. `novaplan validate -json` has each.",
			alike.List(group[1:], func(d *hcl.Diagnostic) string { return fileLine(*d.Subject) }))
		folded = append(folded, &first)
	}
	return folded
}

// warningKey returns the key by which diagnostics are grouped. Errors stay apart.
func warningKey(d *hcl.Diagnostic) alike.Key {
	if d.Severity != hcl.DiagWarning || d.Subject == nil {
		return alike.Key{Similar: fmt.Sprintf("%p", d)}
	}
	detail, _, _ := strings.Cut(d.Detail, "\n\nThis is in module") // See inModule.
	if strings.HasPrefix(detail, "user_data is in line ") {        // The position is in the text, to keep a secret from view.
		_, detail, _ = strings.Cut(detail, ". ")
	}
	if d.Summary == "Not a host name" { // Its detail quotes the name, which is the subject and not the cause.
		return alike.Key{Same: detail, Similar: d.Summary}
	}
	return alike.Key{Same: detail, Similar: d.Summary + alike.Blur(detail, nil)}
}
