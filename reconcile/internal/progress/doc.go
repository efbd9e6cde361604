// Package progress passes the reports of running operations on to those who follow them. On the way, a [Feed] thins out
// the reports of each copy, gives them a rate and the time left, and notices when the copy has stalled.
package progress
