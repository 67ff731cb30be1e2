"""`python -m labkit.host.isolation.oci`: the same as the console script labkit-oci."""

from labkit.host.isolation.oci.command import main

if __name__ == "__main__":
    main()
