"""The program that installs YAKt with the versions in `yakt/constraints.txt`. All of it is in `__main__`."""
