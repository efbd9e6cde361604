package api

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/status"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// BackupParams are the headers of the routes whose responses contain backups. The type is exported for the same reason
// as ReadParams.
type BackupParams struct {
	Backups string `header:"Novaplan-Backups" doc:"the backups that are needed, such as none or of=db; by default all"`
}

func (p *BackupParams) filter() (*wire.BackupFilter, error) {
	f, err := wire.ParseBackupFilter(p.Backups)
	return &f, err
}

func listBackupSets(ctx context.Context, st state.State, req *ListParams) (wire.BackupSets, error) {
	if err := reserveRows(ctx, st.Instances.Len()+st.Volumes.Len()); err != nil {
		return wire.BackupSets{}, err
	}
	page, err := selectRows(status.BackupSets(st, time.Now(), scopeOf(ctx).Owns), req.query(ctx), backupSetFacts)
	redact := scopeOf(ctx).Redactor(st)
	for i := range page.Rows {
		page.Rows[i].Where = redact(page.Rows[i].Where)
	}
	return wire.BackupSets{Sets: page.Rows, Total: page.Total, Next: page.Next}, err
}

func listBackups(ctx context.Context, st state.State, req *addressInput) (wire.Backups, error) {
	return findOne(ctx, req, st.Instances.Len(), func(address spec.Address) (wire.Backups, bool) {
		s := &wire.Status{Backups: status.BackupsIn(st, address)}
		scopeOf(ctx).Status(st, s)
		return wire.Backups{Backups: append([]wire.Backup{}, s.Backups...)}, len(s.Backups) > 0 || st.Exists(address)
	})
}

// checkMayAsk refuses what could cost backups unless an admin asks for it. A tenant may delete its own.
func checkMayAsk(c auth.Caller, asks []plan.Ask) error {
	for _, ask := range asks {
		needsAdmin := ask.Action == plan.AskReleaseBackup || ask.Action == plan.AskDiscardBackup && c.Tenant == ""
		if needsAdmin && !c.Role.Includes(state.Admin) {
			return &wire.Error{Code: wire.CodeForbidden, Message: fmt.Sprintf(
				"%s may not delete or release backups: it has %s, this needs admin", c, c.Role)}
		}
	}
	return nil
}
