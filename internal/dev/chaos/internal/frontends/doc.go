// Package frontends tests the choice of voters with real processes. Three back ends keep serving when all four front ends
// fail, and with MaxVoters, five of nine nodes outvote the oldest four. The tests need root and the build tag ecslab.
package frontends
