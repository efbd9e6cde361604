// Package ec2 tests novaplan with aws-sdk-go-v2 and Debian's awscli, against a cluster of three servers. It has only
// tests. They start no goroutine of their own, so that the huge SDK isn't compiled again for the race detector.
package ec2
