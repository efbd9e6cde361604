// Package specdiff lists the differences between two specs without revealing their secrets. Its entry point is Compare.
package specdiff
