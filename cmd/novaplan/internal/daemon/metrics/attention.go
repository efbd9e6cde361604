package metrics

import (
	"strings"

	"github.com/novaplan/novaplan/internal/attention"
)

// The metrics of what needs attention. Only the leader exports them.
var (
	descAttention = gauge("attention", "Things that need attention, as novaplan status lists them.", "kind", "severity")
	descItem      = gauge("attention_item", "Always 1; names one of the first 100 of its kind and severity.",
		"kind", "severity", "subject", "detail")
)

const maxItems = 100

func collectAttention(list attention.List, set setter) {
	counts := map[[2]string]int{}
	for _, item := range list.Items {
		if item.Audience != attention.Everybody {
			continue
		}
		labels := [2]string{string(item.Kind), item.Severity}
		counts[labels]++
		if counts[labels] <= maxItems { // A stamp on a host can have any bytes.
			set(descItem, 1, labels[0], labels[1], strings.ToValidUTF8(item.Subject, "?"), item.Detail)
		}
	}
	for _, kind := range attention.Kinds() {
		for _, severity := range attention.Severities() {
			set(descAttention, float64(counts[[2]string{string(kind), severity}]), string(kind), severity)
		}
	}
}
