package connect

import (
	"context"
	"sync"

	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/reconcile/dhcp"
)

// keepDHCPFiles keeps the files for dnsmasq in the record's folder current, for as long as the controller is open.
// Guests ask for their addresses while an apply is still running.
func (c *Controller) keepDHCPFiles(recordDir string) {
	var turn sync.Mutex // An older state must not be written last.
	c.writeDHCPFiles = func() error {
		turn.Lock()
		defer turn.Unlock()
		return dhcp.WriteFiles(recordDir, c.State())
	}
	ctx, stop := context.WithCancel(context.Background())
	var following sync.WaitGroup
	follow := func(ctx context.Context) { dhcp.Follow(ctx, c.Record, c.writeDHCPFiles, func(error) {}) }
	following.Go(func() { // The table keeps its errors, and Housekeeping prints them.
		_ = c.Tasks().Run(ctx,
			task.Task{Name: "dhcp-files", About: "writes the files for dnsmasq", Loop: task.Forever(follow)})
	})
	c.closers = append(c.closers, func() error {
		stop()
		following.Wait()
		return c.writeDHCPFiles()
	})
}
