package connect

import (
	"context"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/task"
)

// localTasks implements api.TaskLister for a controller in this process.
type localTasks struct{ table *task.Table }

func (l localTasks) Tasks(context.Context) wire.Tasks { return wire.Tasks{Tasks: l.KnownTasks()} }

func (l localTasks) KnownTasks() []wire.Task { return convert.FromTasks("", l.table) }
