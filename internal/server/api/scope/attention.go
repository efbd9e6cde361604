package scope

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
)

// Attention returns the items that the caller sees. A tenant sees only its own. An operator who selects a stack also
// sees those about hosts, pools and servers.
func (s Scope) Attention(st state.State, list attention.List) (out []wire.Attention) {
	redact := s.Redactor(st)
	for _, item := range list.Items {
		isOwn, isFleets := s.Includes(item.Tenant), item.Tenant == "" && !item.IsAboutStack()
		if s.Confined && !isOwn || !s.Confined && (item.Audience == attention.TenantOnly || !isOwn && !isFleets) {
			continue
		}
		out = append(out, wire.Attention{
			Kind: string(item.Kind), Severity: item.Severity, Subject: item.Subject, Detail: item.Detail,
			Problem: redact(item.Problem), Remedy: item.Remedy,
		})
	}
	return out
}
