package doctor

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/spec"
)

// checkBuckets tries each bucket from this controller.
func (c *checker) checkBuckets(ctx context.Context) []planner.Check {
	if c.ProbeBucket == nil {
		return nil
	}
	checks := make([][]planner.Check, len(c.Spec.Buckets))
	loop.Parallel(len(checks), c.Parallel, func(i int) {
		ctx, cancel := context.WithTimeout(ctx, 4*c.Timeout)
		defer cancel()
		check := planner.Check{Host: "controller", Name: string(c.Spec.Buckets[i].Address)}
		switch waste, err := c.ProbeBucket(ctx, &c.Spec.Buckets[i]); {
		case err != nil:
			check.Status, check.Detail = planner.CheckFailed, err.Error()
			check.Fix = "every controller needs a route to the endpoint, and a key that may list, write and read"
		case waste == backup.IgnoredChecksums:
			check.Status, check.Detail = planner.CheckWarning, waste
			check.Fix = "remove trust_checksums from its block, or use a service that verifies Content-MD5"
		case waste != "":
			check.Status, check.Detail = planner.CheckWarning, waste
			check.Fix = "give the key that right, or the bucket a lifecycle rule that does the work"
		default:
			check.Status, check.Detail = planner.CheckOK, "a test file was written, read and deleted"
		}
		checks[i] = []planner.Check{check}
		if check.Status != planner.CheckFailed {
			checks[i] = append(checks[i], c.checkTheft(ctx, &c.Spec.Buckets[i]))
		}
	})
	return slices.Concat(checks...)
}

// checkTheft finds out whether a bucket's backups would survive the theft of its key.
func (c *checker) checkTheft(ctx context.Context, b *spec.Bucket) planner.Check {
	check := planner.Check{Host: "controller", Name: string(b.Address) + " key", Status: planner.CheckWarning}
	switch survives, err := c.SurvivesTheft(ctx, b); {
	case err != nil:
		check.Detail = "it is unknown whether the backups would survive a stolen key: " + err.Error()
	case survives:
		check.Status, check.Detail = planner.CheckOK, "it can't destroy a new file, so the backups would survive its theft"
	default:
		check.Detail = "whoever steals it can destroy all backups in the bucket"
		check.Fix = "give the bucket object lock with a default retention, or versioning and a key without s3:DeleteObjectVersion"
	}
	return check
}
