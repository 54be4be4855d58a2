// Package rdsiam logs in to PostgreSQL on RDS and Aurora with IAM authentication.
//
//	store, err := postgres.Open(ctx, postgres.Config{URL: url, Login: &rdsiam.Login{}})
//
// The password for each connection is a token that is valid for 15 minutes. The package
// signs the token locally with the process's AWS credentials, without sending a request to
// AWS. The database user needs the role rds_iam, and the AWS credentials need the
// permission rds-db:connect.
//
// This package is separate from package postgres so that programs without IAM
// authentication do not depend on the AWS SDK. Package open uses it for URLs such as
// postgres://user@host/database?auth=iam.
package rdsiam

// Tests for the statements in the package comment:
//
//   - Overview: TestTokenIsSignedForItsServerAndUser
