package resolve

import (
	"context"
	"fmt"
)

// judgeStray explains the choice for a guest that may have written to old files under the mount point of its share.
// novaplan can't reach those, so the only copy is whatever the share has once its owner has decided.
func (s *survey) judgeStray(ctx context.Context) {
	if !s.in.Stray || s.unread[s.in.Host] != nil {
		return
	}
	s.verdict = fmt.Sprintf("These are the files of the share. What the guest wrote after %[1]s booted may be only "+
		"in the files under the mount point, and keeping the copy gives that up. To go on with those files instead, "+
		"shut the guest down, find them on %[1]s below /mnt after `mount --bind / /mnt`, and copy them over the share's.",
		s.hostName(s.in.Host))
	if found, err := s.Env.Shares.JudgeStraying(ctx, s.in); err != nil {
		s.obstructf("%s doesn't tell which files the guest uses: %v", s.hostName(s.in.Host), err)
	} else if found.Obstacle != "" {
		s.obstructf("%s", found.Obstacle)
	}
}
