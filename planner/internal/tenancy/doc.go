// Package tenancy keeps the stacks of a fleet apart in a plan: it refuses what would harm another stack or exceed a
// quota, and removes the messages that are not the planning stack's business. Which objects a plan decides about is
// answered by [input.Given.Owns].
package tenancy
