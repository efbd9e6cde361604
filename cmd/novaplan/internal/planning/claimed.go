package planning

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/planner/plan"
)

// offerLogins begins the advice about another cluster's hosts and guests with the user's login for that cluster.
func offerLogins(p *wire.Plan) {
	isClaim := func(m wire.Message) bool {
		return m.Code == plan.CodeHostForeign || m.Code == plan.CodeOtherCluster
	}
	if !slices.ContainsFunc(p.Errors, isClaim) {
		return
	}
	logins, _ := connect.ReadLogins() // The advice holds without them.
	for i, m := range p.Errors {
		at := slices.IndexFunc(logins.List, func(l *connect.Login) bool {
			return isClaim(m) && m.IsAboutCluster(l.Cluster)
		})
		if at >= 0 {
			p.Errors[i].Detail = append([]string{
				"Your login " + logins.List[at].Name + " is for that cluster. Name its servers in this folder:",
				"  novaplan { " + connect.ServersSetting(logins.List[at].Servers()...) + " }",
			}, m.Detail...)
		}
	}
}
