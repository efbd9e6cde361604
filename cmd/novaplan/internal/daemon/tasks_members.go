package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/task"
)

const (
	// tasksQuestion asks a member for its list of wire.Task. An older one answers with something that is no list.
	tasksQuestion    = `"tasks"`
	tasksWait        = 2 * time.Second
	taskPollInterval = 15 * time.Second
)

func (s *server) ownTasks() []wire.Task { return convert.FromTasks(s.conf.Name, &s.tasks) }

// encodeTasks answers tasksQuestion.
func (s *server) encodeTasks() []byte {
	answer, _ := json.Marshal(s.ownTasks()) // Its strings, numbers and times always encode.
	return answer
}

// askForTasks returns the tasks of the other voters.
func (s *server) askForTasks(ctx context.Context) (others wire.Tasks) {
	ctx, cancel := context.WithTimeout(ctx, tasksWait)
	defer cancel()
	answers := s.node.AskMembers(ctx, []byte(tasksQuestion))
	for _, member := range slices.Sorted(maps.Keys(answers)) {
		var tasks []wire.Task
		if json.Unmarshal(answers[member], &tasks) != nil {
			others.Unknown = append(others.Unknown, member)
			continue
		}
		others.Tasks = append(others.Tasks, tasks...)
	}
	return others
}

// pollTasks keeps the other members' tasks for KnownTasks until ctx ends. The leader runs it, since it notifies.
func (s *server) pollTasks(ctx context.Context) error {
	defer s.othersTasks.Store(nil)
	for wait := time.Duration(0); loop.Sleep(ctx, wait) == nil; wait = taskPollInterval {
		others := s.askForTasks(ctx)
		s.othersTasks.Store(&others.Tasks)
		var err error
		if len(others.Unknown) > 0 {
			err = fmt.Errorf("no answer from %s", strings.Join(others.Unknown, ", "))
		}
		task.Report(ctx, task.Postpone(err))
	}
	return ctx.Err()
}

// Tasks implements api.TaskLister.
func (s *server) Tasks(ctx context.Context) wire.Tasks {
	all := s.askForTasks(ctx)
	all.Tasks = append(s.ownTasks(), all.Tasks...)
	return all
}

// KnownTasks implements api.TaskLister.
func (s *server) KnownTasks() []wire.Task {
	if others := s.othersTasks.Load(); others != nil {
		return append(s.ownTasks(), *others...)
	}
	return s.ownTasks()
}
